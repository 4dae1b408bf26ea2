import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import org.apache.kafka.server.log.remote.storage.LogSegmentData;
import org.apache.kafka.server.log.remote.storage.RemoteLogSegmentMetadata;
import org.apache.kafka.server.log.remote.storage.RemoteResourceNotFoundException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageException;
import org.apache.kafka.server.log.remote.storage.RemoteStorageManager;

/** Tiered storage in the directory that the broker config rsm.config.dir names. It never deletes a segment. */
public class DirStorage implements RemoteStorageManager {
    private Path dir;

    public void configure(Map<String, ?> configs) {
        dir = Path.of((String) configs.get("dir"));
    }

    public void close() {}

    private Path file(RemoteLogSegmentMetadata segment, Object kind) {
        return dir.resolve(segment.remoteLogSegmentId().id() + "." + kind);
    }

    public Optional<RemoteLogSegmentMetadata.CustomMetadata> copyLogSegmentData(
            RemoteLogSegmentMetadata segment, LogSegmentData data) throws RemoteStorageException {
        try {
            Files.copy(data.logSegment(), file(segment, "log"));
            Files.copy(data.offsetIndex(), file(segment, IndexType.OFFSET));
            Files.copy(data.timeIndex(), file(segment, IndexType.TIMESTAMP));
            Files.copy(data.producerSnapshotIndex(), file(segment, IndexType.PRODUCER_SNAPSHOT));
            if (data.transactionIndex().isPresent()) {
                Files.copy(data.transactionIndex().get(), file(segment, IndexType.TRANSACTION));
            }
            byte[] epochs = new byte[data.leaderEpochIndex().remaining()];
            data.leaderEpochIndex().duplicate().get(epochs);
            Files.write(file(segment, IndexType.LEADER_EPOCH), epochs);
            return Optional.empty();
        } catch (IOException e) {
            throw new RemoteStorageException(e);
        }
    }

    public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int start) throws RemoteStorageException {
        return read(file(segment, "log"), start);
    }

    public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int start, int end) throws RemoteStorageException {
        return fetchLogSegment(segment, start);
    }

    public InputStream fetchIndex(RemoteLogSegmentMetadata segment, IndexType type) throws RemoteStorageException {
        return read(file(segment, type), 0);
    }

    private static InputStream read(Path file, int start) throws RemoteStorageException {
        if (!Files.exists(file)) {
            throw new RemoteResourceNotFoundException(file + " does not exist");
        }
        try {
            byte[] all = Files.readAllBytes(file);
            return new ByteArrayInputStream(all, start, all.length - start);
        } catch (IOException e) {
            throw new RemoteStorageException(e);
        }
    }

    public void deleteLogSegmentData(RemoteLogSegmentMetadata segment) {}
}
