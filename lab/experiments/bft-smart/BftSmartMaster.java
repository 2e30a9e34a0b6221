package bftsmart.demo.microbenchmarks;

import bftsmart.tom.core.TOMLayer;
import bftsmart.tom.util.Storage;
import java.lang.reflect.Field;

/**
 * The server of BFT-SMaRt's own 0/0 benchmark, unchanged: {@code java BftSmartMaster ID}, with its configuration in ./config.
 * It tells nobody who leads, so this looks into it, and prints "counts LEADER INSTANCE REQUESTS MS" twenty times a second.
 */
public final class BftSmartMaster {
    private static final long REPORT_INTERVAL_MS = 50;
    /** After so many requests the server prints its own averages. */
    private static final int SAMPLES = 1_000;
    private static final long STARTED_NS = System.nanoTime();

    /** Stands where the server notes the "consensus latency" of each request, and adds these up. */
    private static final class Latencies extends Storage {
        private long requests;
        private long tookNs;

        Latencies() {
            super(SAMPLES);
        }

        @Override
        public synchronized void store(long latencyNs) {
            super.store(latencyNs);
            // What came with a state or a change of leader has no time, or one that counts from the clock's zero.
            if (latencyNs <= 0 || latencyNs > System.nanoTime() - STARTED_NS) return;
            requests++;
            tookNs += latencyNs;
        }

        synchronized String sums() {
            return requests + " " + tookNs / 1e6;
        }
    }

    private static Field field(Object of, String name) throws NoSuchFieldException {
        Field field = of.getClass().getDeclaredField(name);
        field.setAccessible(true);
        return field;
    }

    public static void main(String[] parameters) throws InterruptedException, ReflectiveOperationException {
        // No reply, no state, no signatures of clients, nothing written to a disk.
        Object server = new ThroughputLatencyServer(Integer.parseInt(parameters[0]), SAMPLES, 0, 0, false, 0, 0);
        Latencies latencies = new Latencies();
        field(server, "consensusLatency").set(server, latencies);
        Object replica = field(server, "replica").get(server);
        TOMLayer layer = (TOMLayer) field(replica, "tomLayer").get(replica);
        while (!System.out.checkError()) {
            System.out.println(
                    "counts " + layer.execManager.getCurrentLeader() + " " + layer.getLastExec() + " " + latencies.sums());
            Thread.sleep(REPORT_INTERVAL_MS);
        }
    }
}
