import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/**
 * Runs requests from standard input. A request is a command line, its argument lines, and an empty line. The fields of
 * a line are separated by tabs. The response is any number of "record" lines, and then "ok" or "error".
 */
public class Client {
    public static void main(String[] args) throws Exception {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String command; (command = in.readLine()) != null; ) {
            Properties config = new Properties();
            List<String[]> lines = new ArrayList<>();
            for (String line; !(line = in.readLine()).isEmpty(); ) {
                String[] f = line.split("\t", -1);
                if (f[0].equals("config")) config.put(f[1], f[2]);
                else lines.add(f);
            }
            try {
                if (command.equals("produce")) produce(config, lines);
                else if (command.equals("load")) load(config, lines.get(0)[1]);
                else consume(config, lines);
                System.out.println("ok");
            } catch (Exception e) {
                e.printStackTrace();
                System.out.println("error\t" + e.toString().replace('\n', ' '));
            }
        }
    }

    /** Lines: "record TOPIC PARTITION MILLIS KEY VALUE", "begin", "commit" and "abort". */
    static void produce(Properties config, List<String[]> lines) throws Exception {
        try (Producer<String, String> producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            if (config.containsKey("transactional.id")) producer.initTransactions();
            List<Future<RecordMetadata>> sent = new ArrayList<>();
            for (String[] f : lines) {
                switch (f[0]) {
                    case "begin" -> producer.beginTransaction();
                    case "commit" -> producer.commitTransaction();
                    case "abort" -> {
                        producer.flush(); // otherwise the aborted records would never reach the log
                        producer.abortTransaction();
                    }
                    default -> sent.add(producer.send(
                        new ProducerRecord<>(f[1], Integer.valueOf(f[2]), f[3].isEmpty() ? null : Long.valueOf(f[3]), f[4], f[5])));
                }
            }
            producer.flush();
            for (Future<RecordMetadata> result : sent) result.get();
        }
    }

    /** Line: "topic TOPIC". Writes to all partitions until the process is killed, and aborts every third transaction. */
    static void load(Properties config, String topic) throws Exception {
        boolean transactional = config.containsKey("transactional.id");
        try (Producer<String, String> producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            if (transactional) producer.initTransactions();
            int partitions = producer.partitionsFor(topic).size();
            for (long round = 0; ; round++) {
                if (transactional) producer.beginTransaction();
                for (int i = 0; i < 10 * partitions; i++) {
                    producer.send(new ProducerRecord<>(topic, i % partitions, null, "load-" + round + "-" + i));
                }
                producer.flush();
                if (transactional && round % 3 == 1) producer.abortTransaction();
                else if (transactional) producer.commitTransaction();
                Thread.sleep(10); // limits the rate
            }
        }
    }

    /** Lines: "topic TOPIC" and "limit TOPIC PARTITION RECORDS". A partition without a limit is read to its end. */
    static void consume(Properties config, List<String[]> lines) {
        List<String> topics = new ArrayList<>();
        Map<TopicPartition, Integer> left = new HashMap<>();
        for (String[] f : lines) {
            if (f[0].equals("topic")) topics.add(f[1]);
            else left.put(new TopicPartition(f[1], Integer.parseInt(f[2])), Integer.valueOf(f[3]));
        }
        try (Consumer<String, String> consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            Map<TopicPartition, Long> ends = new HashMap<>();
            Map<TopicPartition, OffsetAndMetadata> commits = new HashMap<>();
            consumer.subscribe(topics, new ConsumerRebalanceListener() {
                public void onPartitionsRevoked(Collection<TopicPartition> revoked) {}

                public void onPartitionsAssigned(Collection<TopicPartition> assigned) {
                    ends.putAll(consumer.endOffsets(assigned));
                    for (TopicPartition p : assigned) commits.put(p, new OffsetAndMetadata(consumer.position(p)));
                }
            });
            int partitions = topics.stream().mapToInt(topic -> consumer.partitionsFor(topic).size()).sum();
            while (consumer.paused().size() < partitions) {
                for (ConsumerRecord<String, String> r : consumer.poll(Duration.ofMillis(50))) {
                    TopicPartition p = new TopicPartition(r.topic(), r.partition());
                    if (left.getOrDefault(p, 1) == 0) continue;
                    left.computeIfPresent(p, (key, n) -> n - 1);
                    commits.put(p, new OffsetAndMetadata(r.offset() + 1, r.leaderEpoch(), ""));
                    System.out.println(String.join("\t", "record", r.topic(), "" + r.partition(), "" + r.offset(), "" + r.key(), r.value()));
                }
                for (TopicPartition p : consumer.assignment()) {
                    if (left.getOrDefault(p, 1) == 0 || consumer.position(p) >= ends.get(p)) consumer.pause(List.of(p));
                }
            }
            consumer.commitSync(commits);
        }
    }
}
