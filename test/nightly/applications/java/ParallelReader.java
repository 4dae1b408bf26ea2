import io.confluent.parallelconsumer.ParallelConsumerOptions;
import io.confluent.parallelconsumer.ParallelEoSStreamProcessor;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Prints the values of a topic with the Parallel Consumer library. The arguments are the bootstrap servers, the group, the
 * topic and an offset. The program leaves the group and exits when the group has committed that offset.
 */
public class ParallelReader {
  public static void main(String[] args) throws Exception {
    Map<String, Object> config = Map.of(
        "bootstrap.servers", args[0], "group.id", args[1], "enable.auto.commit", "false", "auto.offset.reset", "earliest");
    var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    var options = ParallelConsumerOptions.<String, String>builder().consumer(consumer).commitInterval(Duration.ofMillis(200));
    var processor = new ParallelEoSStreamProcessor<>(options.build());
    processor.subscribe(List.of(args[2]));
    processor.poll(context -> System.out.println(context.value()));

    // The library can close without committing all finished records, so the program waits for the commit.
    Admin admin = Admin.create(Map.of("bootstrap.servers", args[0]));
    while (!hasCommitted(admin, args[1], Long.parseLong(args[3]))) {
      if (processor.getFailureCause() != null) {
        processor.getFailureCause().printStackTrace();
        System.exit(1);
      }
      Thread.sleep(100);
    }
    processor.closeDrainFirst();
    System.exit(0);
  }

  static boolean hasCommitted(Admin admin, String group, long offset) throws Exception {
    var offsets = admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get();
    return offsets.values().stream().anyMatch(committed -> committed.offset() == offset);
  }
}
