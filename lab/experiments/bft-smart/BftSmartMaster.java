import bftsmart.tom.MessageContext;
import bftsmart.tom.ServiceReplica;
import bftsmart.tom.core.messages.TOMMessage;
import bftsmart.tom.server.defaultservices.DefaultReplier;
import bftsmart.tom.server.defaultservices.DefaultSingleRecoverable;

/**
 * One master of BFT-SMaRt: {@code java BftSmartMaster ID FOLDER}, with its configuration in that folder. It answers each request
 * with nothing, as BFT-SMaRt's own 0/0 benchmark does, and prints "counts LEADER INSTANCE REQUESTS MS" twenty times a second.
 */
public final class BftSmartMaster extends DefaultSingleRecoverable {
    private static final byte[] NOTHING = new byte[0];
    private static final long REPORT_INTERVAL_MS = 50;
    private int leader = -1;
    private int instance = -1;
    private long requests;
    private long tookNs;

    @Override
    public synchronized byte[] appExecuteOrdered(byte[] request, MessageContext context) {
        leader = context.getLeader();
        instance = context.getConsensusId();
        // The "consensus latency" of its ThroughputLatencyServer. What came with a state or a change of leader has no times.
        TOMMessage first = context.getFirstInBatch();
        if (first != null && first.consensusStartTime != 0 && first.decisionTime > first.consensusStartTime) {
            requests++;
            tookNs += first.decisionTime - first.consensusStartTime;
        }
        return NOTHING;
    }

    private synchronized String report() {
        return "counts " + leader + " " + instance + " " + requests + " " + tookNs / 1e6;
    }

    @Override
    public byte[] appExecuteUnordered(byte[] request, MessageContext context) {
        return NOTHING;
    }

    @Override
    public byte[] getSnapshot() {
        return NOTHING;
    }

    @Override
    public void installSnapshot(byte[] state) {}

    public static void main(String[] parameters) throws InterruptedException {
        BftSmartMaster master = new BftSmartMaster();
        new ServiceReplica(
                Integer.parseInt(parameters[0]), parameters[1], master, master, null, new DefaultReplier(), null);
        while (!System.out.checkError()) {
            System.out.println(master.report());
            Thread.sleep(REPORT_INTERVAL_MS);
        }
    }
}
