import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Supplier;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.connect.cli.ConnectDistributed;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.EmitStrategy;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.state.WindowStore;

/**
 * Runs any number of applications in one JVM. The only argument is the port of the HTTP server that controls them.
 *
 * <p>PUT /KIND/NAME starts an application with the properties in the body. GET checks it, and DELETE stops
 * it. The status is 500 if the application has failed.
 */
public class Applications {
  record Running(Supplier<Throwable> failure, AutoCloseable stop) {}

  static final Map<String, Running> running = new ConcurrentHashMap<>();

  public static void main(String[] args) throws IOException {
    HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", Integer.parseInt(args[0])), 0);
    server.createContext("/", Applications::serve);
    server.setExecutor(Executors.newCachedThreadPool());
    server.start();
  }

  static void serve(HttpExchange exchange) throws IOException {
    int status = 200;
    StringWriter body = new StringWriter();
    try {
      handle(exchange);
    } catch (Throwable e) {
      status = 500;
      e.printStackTrace(new PrintWriter(body));
    }
    exchange.sendResponseHeaders(status, 0);
    exchange.getResponseBody().write(body.toString().getBytes(StandardCharsets.UTF_8));
    exchange.close();
  }

  static void handle(HttpExchange exchange) throws Exception {
    String path = exchange.getRequestURI().getPath();
    switch (exchange.getRequestMethod()) {
      case "PUT" -> {
        Properties config = new Properties();
        config.load(exchange.getRequestBody());
        running.put(path, start(path.split("/")[1], config));
      }
      case "DELETE" -> running.get(path).stop.close();
      default -> {
        Throwable failure = running.get(path).failure.get();
        if (failure != null) {
          throw new IllegalStateException("the application has failed", failure);
        }
      }
    }
  }

  static Running start(String kind, Properties config) {
    return switch (kind) {
      case "count", "window" -> streams(kind, config);
      case "connect" -> new Running(() -> null, new ConnectDistributed().startConnect(Utils.propsToStringMap(config))::stop);
      default -> throw new IllegalArgumentException("unknown application " + kind);
    };
  }

  /** Counts the values of ID-input after a repartition, or its keys in windows of 10 s, and writes to ID-output. */
  static Running streams(String kind, Properties config) {
    String id = config.getProperty("application.id");
    config.put("default.key.serde", Serdes.StringSerde.class);
    config.put("default.value.serde", Serdes.StringSerde.class);
    StreamsBuilder builder = new StreamsBuilder();
    KStream<String, String> input = builder.stream(id + "-input");
    if (kind.equals("count")) {
      input.groupBy((key, word) -> word, Grouped.as("words"))
          .count(Materialized.as("counts"))
          .toStream()
          .mapValues(count -> Long.toString(count))
          .to(id + "-output");
    } else {
      input.groupByKey()
          .windowedBy(TimeWindows.ofSizeWithNoGrace(Duration.ofSeconds(10)))
          .emitStrategy(EmitStrategy.onWindowClose())
          .count(Materialized.<String, Long, WindowStore<Bytes, byte[]>>as("counts").withRetention(Duration.ofDays(1)))
          .toStream()
          .map((key, count) -> KeyValue.pair(Long.toString(key.window().start()), Long.toString(count)))
          .to(id + "-output");
    }
    KafkaStreams streams = new KafkaStreams(builder.build(), config);
    AtomicReference<Throwable> failure = new AtomicReference<>();
    streams.setUncaughtExceptionHandler(e -> {
      failure.set(e);
      return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
    });
    streams.start();
    return new Running(
        failure::get,
        // Leaving the group saves the tests from waiting for the session timeout.
        () -> streams.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP)));
  }
}
