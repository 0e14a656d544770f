// SPDX-License-Identifier: Apache-2.0

import java.time.Duration;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.processor.api.*;
import org.apache.kafka.streams.state.*;

/**
 * The Java twin of the topology in java_test.go. Its arguments are configs, as name=value. It closes at the end of its
 * standard input, and dies at the value "halt". The config "shop" may be "plain", for key-value stores only, or "odd", for
 * stores that cannot be taken over.
 */
public class Shop {
  static final Duration TEN = Duration.ofSeconds(10), TWO = Duration.ofSeconds(2), DAY = Duration.ofDays(1);
  static String app;

  public static void main(String[] args) throws Exception {
    Properties c = new Properties();
    c.put("default.key.serde", Serdes.StringSerde.class);
    c.put("default.value.serde", Serdes.StringSerde.class);
    for (String arg : args) {
      c.put(arg.split("=")[0], arg.split("=", 2)[1]);
    }
    app = c.getProperty("application.id");
    StreamsBuilder b = new StreamsBuilder();
    KStream<String, String> clicks = b.stream(app + ".clicks", Consumed.with(Serdes.String(), Serdes.String()));
    clicks.foreach((user, page) -> haltAt(page));
    switch (c.getProperty("shop", "")) {
      case "odd" -> odd(b, clicks);
      case "plain" -> plain(b, clicks);
      default -> {
        plain(b, clicks);
        timed(clicks);
      }
    }
    KafkaStreams streams = new KafkaStreams(b.build(c), c);
    streams.setUncaughtExceptionHandler(e -> {
      e.printStackTrace();
      Runtime.getRuntime().halt(1);
      return null;
    });
    streams.start();
    System.in.read();
    streams.close();
  }

  static void plain(StreamsBuilder b, KStream<String, String> clicks) {
    out("count", clicks.groupByKey().count(Materialized.as("counts")).toStream());
    out("page", clicks.groupBy((user, page) -> page, Grouped.as("by-page")).count(Materialized.as("pages")).toStream());
    out("pair", clicks.groupBy((user, page) -> user + page).count().toStream());
    out("name", clicks.join(b.<String, String>table(app + ".users", Materialized.as("users")), (page, name) -> name));
    b.addStateStore(Stores.keyValueStoreBuilder(Stores.persistentKeyValueStore("last"), Serdes.String(), Serdes.String()));
    out("last", clicks.processValues(Last::new, "last"));
  }

  static void timed(KStream<String, String> clicks) {
    KGroupedStream<String, String> users = clicks.groupByKey();
    TimeWindows windows = TimeWindows.ofSizeAndGrace(TEN, TWO);
    SessionWindows sessions = SessionWindows.ofInactivityGapAndGrace(TWO, TWO);
    out("window", users.windowedBy(windows).count(Materialized.as("windows")).toStream());
    out("session", users.windowedBy(sessions).count(Materialized.as("sessions")).toStream());
    out("sliding", users.windowedBy(SlidingWindows.ofTimeDifferenceAndGrace(TWO, TWO)).count(Materialized.as("sliding")).toStream());
    // Java loses final results that expire between two of its looks.
    out("final-window", users.windowedBy(windows).emitStrategy(EmitStrategy.onWindowClose())
        .count(Materialized.<String, Long, WindowStore<Bytes, byte[]>>as("final-windows").withRetention(DAY)).toStream());
    out("final-session", users.windowedBy(sessions).emitStrategy(EmitStrategy.onWindowClose())
        .count(Materialized.<String, Long, SessionStore<Bytes, byte[]>>as("final-sessions").withRetention(DAY)).toStream());
    out("held", users.windowedBy(windows).count(Materialized.as("held"))
        .suppress(Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded()).withName("hold")).toStream());
    out("join", clicks.filter((user, page) -> page.equals("a")).join(clicks.filter((user, page) -> page.equals("b")), String::concat,
        JoinWindows.ofTimeDifferenceAndGrace(TEN, TWO), StreamJoined.as("ab")));
  }

  static void odd(StreamsBuilder b, KStream<String, String> clicks) {
    KTable<String, String> last = clicks.toTable(Materialized.as("last"));
    last.suppress(Suppressed.untilTimeLimit(DAY, Suppressed.BufferConfig.unbounded()).withName("hold"));
    last.join(b.<String, String>table(app + ".users", Materialized.as("users")), page -> page, String::concat, TableJoined.as("fk"));
    clicks.toTable(Materialized.as(Stores.persistentVersionedKeyValueStore("versions", DAY)));
    clicks.leftJoin(clicks.filter((user, page) -> false), (l, r) -> l, JoinWindows.ofTimeDifferenceWithNoGrace(DAY), StreamJoined.as("ab"));
  }

  static <K, V> void out(String name, KStream<K, V> results) {
    results.map((k, v) -> KeyValue.pair(name, text(k) + "=" + v)).to(app + ".out", Produced.with(Serdes.String(), Serdes.String()));
  }

  static String text(Object key) {
    return key instanceof Windowed<?> w ? w.key() + "@" + w.window().start() + "/" + w.window().end() : key.toString();
  }

  static void haltAt(String page) {
    if (page.equals("halt")) {
      java.util.concurrent.locks.LockSupport.parkNanos(1_000_000_000); // the producer sends what it has
      Runtime.getRuntime().halt(0);
    }
  }

  /** Sends on the page that a user was at before. */
  static class Last extends ContextualFixedKeyProcessor<String, String, String> {
    @Override
    public void process(FixedKeyRecord<String, String> r) {
      KeyValueStore<String, String> last = context().getStateStore("last");
      String before = last.get(r.key());
      last.put(r.key(), r.value());
      context().forward(r.withValue(before == null ? "" : before));
    }
  }
}
