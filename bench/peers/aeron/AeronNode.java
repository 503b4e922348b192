import io.aeron.ExclusivePublication;
import io.aeron.Image;
import io.aeron.archive.Archive;
import io.aeron.archive.ArchiveThreadingMode;
import io.aeron.archive.client.AeronArchive;
import io.aeron.cluster.ConsensusModule;
import io.aeron.cluster.ElectionState;
import io.aeron.cluster.codecs.CloseReason;
import io.aeron.cluster.service.ClientSession;
import io.aeron.cluster.service.Cluster;
import io.aeron.cluster.service.ClusteredService;
import io.aeron.cluster.service.ClusteredServiceContainer;
import io.aeron.logbuffer.Header;
import java.io.File;
import java.util.StringJoiner;
import org.agrona.DirectBuffer;
import org.agrona.concurrent.AgentInvoker;
import org.agrona.concurrent.AgentRunner;

/**
 * A node of Aeron Cluster whose service only acknowledges each committed record. The arguments are
 * the base port, a directory in shared memory, the node's number and its data directory.
 */
public final class AeronNode implements ClusteredService {
    /** The sync level that calls fdatasync. Aeron's default, 0, never does. */
    private static final int FDATASYNC = 1;
    private static final int FRAGMENTS_PER_PASS = 1024;
    private static final String FREE_PORT = "aeron:udp?endpoint=127.0.0.1:0";

    private final Scheduler scheduler;
    private final Transport transport;
    private final int id;
    private final File directory;
    private boolean hasJoined;

    private AeronNode(String[] arguments) {
        transport = new Transport(Integer.parseInt(arguments[0]), arguments[1]);
        id = Integer.parseInt(arguments[2]);
        directory = new File(arguments[3]);
        scheduler = new Scheduler(transport.startDriver());
    }

    public static void main(String[] arguments) {
        Generator.exitOnErrors();
        Generator.exitWithParent();
        AeronNode node = new AeronNode(arguments);
        node.startArchive();
        node.startService();
        node.runConsensus();
    }

    private void startArchive() {
        Archive.Context context = new Archive.Context()
            .aeronDirectoryName(transport.sharedMemory())
            .archiveDir(new File(directory, "archive"))
            .fileSyncLevel(FDATASYNC)
            .catalogFileSyncLevel(FDATASYNC)
            .controlChannel("aeron:udp?endpoint=" + transport.endpoint(id, Transport.Port.ARCHIVE))
            .replicationChannel(FREE_PORT)
            .threadingMode(ArchiveThreadingMode.INVOKER)
            .errorHandler(Throwable::printStackTrace);
        scheduler.startArchive(Archive.launch(context).invoker());
    }

    private AeronArchive.Context archiveClient() {
        String channel = AeronArchive.Configuration.localControlChannel();
        return new AeronArchive.Context()
            .controlRequestChannel(channel)
            .controlResponseChannel(channel);
    }

    private void startService() {
        ClusteredServiceContainer.launch(new ClusteredServiceContainer.Context()
            .aeronDirectoryName(transport.sharedMemory())
            .clusterDir(new File(directory, "cluster"))
            .archiveContext(archiveClient())
            .clusteredService(this)
            .logFragmentLimit(FRAGMENTS_PER_PASS)
            .threadFactory(runner -> new Thread(() -> runService((AgentRunner) runner)))
            .errorHandler(Throwable::printStackTrace));
    }

    /** Takes the place of the runner's endless loop, which would keep a thread to itself. */
    private void runService(AgentRunner runner) {
        AgentInvoker service = new AgentInvoker(Throwable::printStackTrace, null, runner.agent());
        service.start();
        scheduler.addAtFirstRecord(service, () -> {});
    }

    private void runConsensus() {
        ConsensusModule.Context context = new ConsensusModule.Context()
            .aeronDirectoryName(transport.sharedMemory())
            .clusterDir(new File(directory, "cluster"))
            .archiveContext(archiveClient())
            .clusterMemberId(id)
            .clusterMembers(members())
            .fileSyncLevel(FDATASYNC)
            .ingressChannel(Transport.CHANNEL)
            .ingressFragmentLimit(FRAGMENTS_PER_PASS)
            .logChannel(Transport.CHANNEL)
            .replicationChannel(FREE_PORT)
            .maxConcurrentSessions(64)
            .useAgentInvoker(true)
            .errorHandler(Throwable::printStackTrace);
        scheduler.addAtFirstRecord(ConsensusModule.launch(context).conductorAgentInvoker(), () -> {
            ElectionState election = ElectionState.get(context.electionStateCounter());
            if (election == ElectionState.CLOSED && !hasJoined) {
                hasJoined = true;
                System.out.println("this node has joined");
            }
        });
    }

    private String members() {
        StringJoiner members = new StringJoiner("|");
        for (int node = 0; node < Transport.NODES; node++) {
            StringJoiner member = new StringJoiner(",").add(Integer.toString(node));
            for (Transport.Port port : Transport.Port.values()) {
                member.add(transport.endpoint(node, port));
            }
            members.merge(member);
        }
        return members.toString();
    }

    @Override
    public void onSessionMessage(ClientSession session, long timestamp, DirectBuffer buffer,
                                 int offset, int length, Header header) {
        scheduler.onRecord(buffer.getInt(offset + Transport.THREADING_AT));
        int clientAt = offset + Transport.CLIENT_AT;
        while (Transport.mustRetry(session.offer(buffer, clientAt, Integer.BYTES))) {
            Thread.onSpinWait();
        }
    }

    @Override
    public void onStart(Cluster cluster, Image snapshotImage) {}

    @Override
    public void onSessionOpen(ClientSession session, long timestamp) {}

    @Override
    public void onSessionClose(ClientSession session, long timestamp, CloseReason closeReason) {}

    @Override
    public void onTimerEvent(long correlationId, long timestamp) {}

    @Override
    public void onTakeSnapshot(ExclusivePublication snapshotPublication) {}

    @Override
    public void onRoleChange(Cluster.Role newRole) {}

    @Override
    public void onTerminate(Cluster cluster) {}
}
