import bftsmart.tom.ServiceProxy;
import java.util.ArrayList;
import java.util.List;

/**
 * A work node of the paper for BFT-SMaRt: {@code java BftSmartWork ID FOLDER}. Its client sends each empty request to all masters and
 * takes the answer that more than f give alike. It prints what ../work-node.ts reports, a line twenty times a second.
 */
public final class BftSmartWork {
    private static final long REPORT_INTERVAL_MS = 50;
    private static final byte[] NOTHING = new byte[0];

    private static List<String> answered = new ArrayList<>();
    private static double sentAtMs = nowMs();

    /** The clock that all processes of a machine share. */
    private static double nowMs() {
        return System.nanoTime() / 1e6;
    }

    private static synchronized void answer() {
        double now = nowMs();
        answered.add("[" + sentAtMs + "," + (now - sentAtMs) + "]");
        sentAtMs = now;
    }

    private static synchronized String report() {
        String text = "{\"answered\":[" + String.join(",", answered) + "],\"waitingSinceMs\":" + sentAtMs + "}";
        answered = new ArrayList<>();
        return text;
    }

    public static void main(String[] parameters) throws InterruptedException {
        ServiceProxy proxy = new ServiceProxy(Integer.parseInt(parameters[0]), parameters[1]);
        Thread asks = new Thread(() -> {
            while (true) {
                // Nothing where it has waited for as long as it may: then the same request waits on.
                if (proxy.invokeOrdered(NOTHING) != null) answer();
            }
        });
        asks.setDaemon(true);
        asks.start();
        while (!System.out.checkError()) {
            System.out.println(report());
            Thread.sleep(REPORT_INTERVAL_MS);
        }
    }
}
