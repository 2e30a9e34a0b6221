package bftsmart.demo.microbenchmarks;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.LinkedBlockingQueue;

/**
 * The client of BFT-SMaRt's own 0/0 benchmark, unchanged, as a work node: {@code java BftSmartWork ID}, with its configuration in
 * ./config. This prints its times as ../work-node.ts does, twenty times a second: in its own file they would come too late.
 */
public final class BftSmartWork {
    private static final long REPORT_INTERVAL_MS = 50;

    private static List<String> answered = new ArrayList<>();
    private static double answeredAtMs = nowMs();

    /** The clock that all processes of a machine share. */
    private static double nowMs() {
        return System.nanoTime() / 1e6;
    }

    /** Takes the client's line for an answer: its id, the date, and the nanoseconds that it took. */
    private static synchronized void note(String line) {
        double tookMs = Long.parseLong(line.substring(line.lastIndexOf('\t') + 1).trim()) / 1e6;
        answeredAtMs = nowMs();
        answered.add("[" + (answeredAtMs - tookMs) + "," + tookMs + "]");
    }

    private static synchronized String report() {
        String text = "{\"answered\":[" + String.join(",", answered) + "],\"waitingSinceMs\":" + answeredAtMs + "}";
        answered = new ArrayList<>();
        return text;
    }

    public static void main(String[] parameters) throws InterruptedException {
        ThroughputLatencyClient.latencies = new LinkedBlockingQueue<String>() {
            @Override
            public void put(String line) {
                note(line);
            }
        };
        // Empty requests without end, pause or signature, all of them ordered.
        Thread client = new ThroughputLatencyClient.Client(
                Integer.parseInt(parameters[0]), Integer.MAX_VALUE, 0, 0, false, false, 0);
        client.setDaemon(true);
        client.start();
        while (!System.out.checkError()) {
            System.out.println(report());
            Thread.sleep(REPORT_INTERVAL_MS);
        }
    }
}
