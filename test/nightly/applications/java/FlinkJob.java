import java.util.HashMap;
import java.util.Map;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * Runs one Flink job in a local cluster. The job reads numbers from the topic NAME-input. It writes each number to
 * NAME-output, with the sum of all numbers so far that have the same last digit.
 *
 * <p>Each argument is KEY=VALUE. The keys job.name, job.bootstrap and job.sink-uid configure the job, and all other keys
 * are options of Flink. The exit code is 0 after a stop with a savepoint, and 1 if the job fails.
 */
public class FlinkJob {
  public static void main(String[] args) {
    Map<String, String> options = new HashMap<>();
    for (String arg : args) {
      String[] option = arg.split("=", 2);
      options.put(option[0], option[1]);
    }
    try {
      run(options);
    } catch (Throwable e) {
      e.printStackTrace();
      System.exit(1);
    }
    System.exit(0);
  }

  static void run(Map<String, String> options) throws Exception {
    String name = options.get("job.name");
    String bootstrap = options.get("job.bootstrap");
    // Without a savepoint, the source starts at the earliest offset. The synced group therefore cannot hide a failed restore.
    KafkaSource<String> source = KafkaSource.<String>builder()
        .setBootstrapServers(bootstrap)
        .setTopics(name + "-input")
        .setGroupId(name)
        .setProperty("isolation.level", "read_committed")
        .setValueOnlyDeserializer(new SimpleStringSchema())
        .build();
    KafkaSink<String> sink = KafkaSink.<String>builder()
        .setBootstrapServers(bootstrap)
        .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
        .setTransactionalIdPrefix(name)
        .setProperty("transaction.timeout.ms", "900000") // Flink's default of one hour exceeds the broker's limit
        .setRecordSerializer(KafkaRecordSerializationSchema.builder()
            .setTopic(name + "-output")
            .setValueSerializationSchema(new SimpleStringSchema())
            .build())
        .build();

    var environment = StreamExecutionEnvironment.createLocalEnvironment(1, Configuration.fromMap(options));
    environment.fromSource(source, WatermarkStrategy.noWatermarks(), "input").uid("source")
        .keyBy(number -> Long.parseLong(number) % 10)
        .map(new RunningSum()).uid("sum")
        .sinkTo(sink).uid(options.get("job.sink-uid"));
    environment.execute(name);
  }

  public static class RunningSum extends RichMapFunction<String, String> {
    private transient ValueState<Long> state;

    @Override
    public void open(OpenContext context) {
      state = getRuntimeContext().getState(new ValueStateDescriptor<>("sum", Long.class));
    }

    @Override
    public String map(String number) throws Exception {
      long sum = Long.parseLong(number);
      if (state.value() != null) {
        sum += state.value();
      }
      state.update(sum);
      return number + " " + sum;
    }
  }
}
