import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.CooperativeStickyAssignor;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;

/** Runs Java clients. ../doc.go describes the commands and the events. */
public class Clients extends Thread {
  final Map<String, String> settings = new ConcurrentHashMap<>();
  final Properties config = new Properties();
  final List<String> topics;
  final int partitions;
  volatile boolean stopped, suspended;

  public static void main(String[] args) {
    Map<String, Clients> running = new ConcurrentHashMap<>();
    new BufferedReader(new InputStreamReader(System.in)).lines().map(line -> line.split("\t")).forEach(fields -> {
      switch (fields[0]) {
        case "start" -> running.computeIfAbsent(fields[1], name -> new Clients(fields)).start();
        case "stop" -> running.get(fields[1]).stopped = true;
        default -> running.get(fields[1]).suspended = fields[0].equals("suspend");
      }
    });
    Runtime.getRuntime().halt(0);
  }

  Clients(String[] fields) {
    super(fields[1]);
    for (int i = 2; i < fields.length; i++) {
      String[] pair = fields[i].split("=", 2);
      settings.put(pair[0], pair[1]);
    }
    topics = List.of(settings.get("topics").split(","));
    partitions = Integer.parseInt(settings.get("partitions"));
    config.putAll(Map.of("bootstrap.servers", settings.get("bootstrap"), "client.id", getName()));
    String mechanism = settings.get("mechanism");
    if (!mechanism.isEmpty()) {
      String module = mechanism.equals("PLAIN") ? "plain.PlainLoginModule" : "scram.ScramLoginModule";
      config.putAll(Map.of("security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", mechanism,
          "sasl.jaas.config", "org.apache.kafka.common.security.%s required username=\"%s\" password=\"%s\";"
              .formatted(module, settings.get("user"), settings.get("password"))));
    }
    if (!settings.get("ca").isEmpty()) {
      config.putAll(Map.of("security.protocol", "SASL_SSL",
          "ssl.truststore.type", "PEM", "ssl.truststore.location", settings.get("ca")));
    }
  }

  @Override
  public void run() {
    try {
      switch (settings.get("kind")) {
        case "idempotent" -> produce();
        case "transactional" -> transact();
        case "streams" -> count();
        default -> consume();
      }
      emit("stopped");
    } catch (Throwable e) {
      emit("failed", e);
    }
  }

  void emit(String event) {
    System.out.println(getName() + " " + event);
  }

  void emit(String event, Throwable e) {
    e.printStackTrace();
    while (e.getCause() != null) {
      e = e.getCause();
    }
    emit((event + " " + e.getClass().getSimpleName() + ": " + e.getMessage()).replace('\n', ' '));
  }

  KafkaProducer<String, String> producer() {
    if (!settings.get("linger_ms").equals("0")) {
      config.put("linger.ms", settings.get("linger_ms"));
    }
    return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
  }

  void produce() throws InterruptedException {
    long start = System.currentTimeMillis(), rate = Long.parseLong(settings.get("rate"));
    try (var producer = producer()) {
      for (int n = 0; !stopped; n++) {
        var record = new ProducerRecord<String, String>(topics.get(0), n % partitions, null, getName() + ":" + n);
        producer.send(record, (metadata, e) -> {
          if (e == null) {
            emit("record " + record.partition() + " " + record.value());
          } else {
            emit("error", e);
          }
        });
        sleep(Math.max(0, start + n * 1000L / rate - System.currentTimeMillis()));
      }
    }
  }

  void transact() throws InterruptedException {
    config.put("transactional.id", getName());
    var producer = producer();
    producer.initTransactions();
    for (int n = 1; !stopped; n++) {
      try {
        transaction(producer, n);
      } catch (KafkaException | IllegalStateException e) {
        emit("error", e);
        try {
          producer.abortTransaction();
          emit("recovered abort");
        } catch (KafkaException | IllegalStateException fatal) {
          producer.close(Duration.ZERO);
          producer = producer();
          producer.initTransactions();
          emit("recovered init");
        }
      }
    }
    producer.close();
  }

  void transaction(KafkaProducer<String, String> producer, int n) throws InterruptedException {
    String value = getName() + ":" + n;
    producer.beginTransaction();
    for (int p = 0; p < partitions; p++) {
      producer.send(new ProducerRecord<>(topics.get(0), p, null, value));
      sleep(1000 / Long.parseLong(settings.get("rate")));
    }
    if (n % Integer.parseInt(settings.get("abort_every")) == 0) {
      producer.flush();
      producer.abortTransaction();
      return;
    }
    producer.commitTransaction();
    IntStream.range(0, partitions).forEach(p -> emit("record " + p + " " + value));
  }

  /** Like most applications, this consumer does not continue after poll has thrown an exception. */
  void consume() throws InterruptedException {
    config.putAll(Map.of("group.id", settings.get("group"), "auto.offset.reset", "earliest",
        "isolation.level", "read_committed",
        "fetch.min.bytes", settings.get("fetch_min_bytes"), "fetch.max.wait.ms", settings.get("fetch_wait_ms")));
    switch (settings.get("kind")) {
      case "cooperative" -> config.put("partition.assignment.strategy", CooperativeStickyAssignor.class.getName());
      case "static" -> config.put("group.instance.id", getName());
      case "kip848" -> config.put("group.protocol", "consumer");
    }
    Map<TopicPartition, OffsetAndMetadata> processed = new HashMap<>();
    try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
      if (settings.get("kind").equals("manual")) {
        consumer.assign(topics.stream().flatMap(t -> IntStream.range(0, partitions).mapToObj(p -> new TopicPartition(t, p))).toList());
      } else {
        consumer.subscribe(topics, new ConsumerRebalanceListener() {
          public void onPartitionsAssigned(Collection<TopicPartition> assigned) {}

          public void onPartitionsLost(Collection<TopicPartition> lost) {
            emit("error partitions lost");
            if (Boolean.parseBoolean(settings.get("commits_lost"))) {
              commit(() -> consumer.commitSync(processed));
            }
            processed.clear();
          }

          public void onPartitionsRevoked(Collection<TopicPartition> revoked) {
            commit(consumer::commitSync);
            processed.keySet().removeAll(revoked);
          }
        });
      }
      while (!stopped) {
        if (suspended) {
          sleep(100);
          continue;
        }
        for (var record : consumer.poll(Duration.ofMillis(500))) {
          emit("record " + record.partition() + " " + record.value());
          processed.put(new TopicPartition(record.topic(), record.partition()), new OffsetAndMetadata(record.offset() + 1));
        }
      }
    }
  }

  void commit(Runnable request) {
    try {
      request.run();
    } catch (KafkaException e) {
      emit("error", e);
    }
  }

  /** Counts the records of each producer. For each input record, it writes the count and the value to GROUP-output. */
  void count() throws InterruptedException {
    config.putAll(Map.of("application.id", settings.get("group"), "processing.guarantee", "exactly_once_v2",
        "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class,
        "statestore.cache.max.bytes", "0", "commit.interval.ms", "1500",
        "main.consumer.fetch.min.bytes", settings.get("fetch_min_bytes"),
        "producer.transaction.timeout.ms", "60000")); // the default of 10 s is too short for a busy machine
    StreamsBuilder builder = new StreamsBuilder();
    builder.<String, String>stream(topics)
        .groupBy((key, value) -> value.split(":")[0], Grouped.as("producers"))
        .aggregate(() -> "0", (key, value, last) -> {
          emit("record " + Integer.parseInt(value.split(":")[1]) % partitions + " " + value);
          return Long.parseLong(last.split(" ")[0]) + 1 + " " + value;
        }, Materialized.as("counts"))
        .toStream()
        .to(settings.get("group") + "-output");
    try (var streams = new KafkaStreams(builder.build(), config)) {
      streams.setUncaughtExceptionHandler(e -> {
        emit("failed", e);
        return StreamThreadExceptionResponse.SHUTDOWN_CLIENT; // the default
      });
      streams.start();
      while (!stopped) {
        sleep(100);
      }
    }
  }
}
