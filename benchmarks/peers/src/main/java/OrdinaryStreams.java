// SPDX-License-Identifier: Apache-2.0

import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.ObjectReader;
import com.fasterxml.jackson.databind.ObjectWriter;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.EmitStrategy;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Joined;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.kstream.Repartitioned;
import org.apache.kafka.streams.kstream.SessionWindows;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.kstream.Windowed;
import org.apache.kafka.streams.processor.PunctuationType;
import org.apache.kafka.streams.processor.StateStore;
import org.apache.kafka.streams.processor.api.Processor;
import org.apache.kafka.streams.processor.api.ProcessorContext;
import org.apache.kafka.streams.processor.api.Record;
import org.apache.kafka.streams.state.KeyValueIterator;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.Stores;

/**
 * Kafka Streams' side of the ordinary jobs (benchmarks/ordinary). It runs one job, exactly-once, until its standard
 * input ends.
 *
 * <p>Arguments: the broker, the job, a directory, the application id, and the grace period in ms. The command
 * "restart ID GRACE" on the standard input replaces the application with a new one in the warm JVM, and prints "ok".
 */
public final class OrdinaryStreams {
  public record Order(
      String id, String customer, String product, String country, String status, long cents, int pieces, String agent) {}

  public record Customer(String name, String tier, String address) {}

  public record Enriched(String id, String customer, String product, String country, String status, long cents,
      int pieces, String agent, String name, String tier) {}

  public record Totals(long orders, long cents, long largest) {
    static Totals empty() {
      return new Totals(0, 0, 0);
    }

    static Totals add(String customer, Order o, Totals t) {
      return merge(customer, t, new Totals(1, o.cents(), o.cents()));
    }

    static Totals merge(String customer, Totals a, Totals b) {
      return new Totals(a.orders + b.orders, a.cents + b.cents, Math.max(a.largest, b.largest));
    }
  }

  public record Summary(String customer, long start, long orders, long cents, long largest) {}

  public record Alert(String customer, String id, long cents) {}

  /** The part of an order that the pattern needs. */
  public record Attempt(String customer, String id, boolean declined, long cents, long time) {}

  /** A customer's latest declined orders since the last paid one. The first may be null. */
  public record Declined(Attempt first, Attempt second) {}

  private static final ObjectMapper MAPPER = new ObjectMapper();
  private static final Serde<String> KEYS = Serdes.String();

  public static void main(String[] args) throws Exception {
    KafkaStreams streams = start(args, args[3], args[4]);
    BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
    for (String line = commands.readLine(); line != null; line = commands.readLine()) {
      String[] words = line.split(" ");
      streams.close();
      streams = start(args, words[1], words[2]);
      System.out.println("ok");
    }
    System.exit(0);
  }

  /** Starts the application, and returns when its tasks run. */
  private static KafkaStreams start(String[] args, String id, String grace) throws InterruptedException {
    Properties c = new Properties();
    c.put(StreamsConfig.APPLICATION_ID_CONFIG, id);
    c.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, args[0]);
    c.put(StreamsConfig.STATE_DIR_CONFIG, args[2]);
    c.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
    c.put(StreamsConfig.producerPrefix("transaction.timeout.ms"), 60_000); // a cold JVM can exceed the default of 10 s
    KafkaStreams streams = new KafkaStreams(topology(args[1], id, Duration.ofMillis(Long.parseLong(grace))), c);
    CountDownLatch running = new CountDownLatch(1);
    streams.setStateListener((now, before) -> {
      if (now == KafkaStreams.State.RUNNING) {
        running.countDown();
      } else if (now == KafkaStreams.State.ERROR) {
        Runtime.getRuntime().halt(1);
      }
    });
    streams.start();
    running.await();
    return streams;
  }

  private static Topology topology(String job, String id, Duration grace) {
    StreamsBuilder b = new StreamsBuilder();
    Serde<Order> orders = json(Order.class);
    KStream<String, Order> in = b.stream(id + "-orders", Consumed.with(KEYS, orders)).selectKey((k, o) -> o.customer());
    String out = id + "-results";
    switch (job) {
      case "windows" -> summarize(out, in.groupByKey(Grouped.with(KEYS, orders))
          .windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofSeconds(10), grace))
          .emitStrategy(EmitStrategy.onWindowClose())
          .aggregate(Totals::empty, Totals::add, totalsStore()));
      case "sessions" -> summarize(out, in.groupByKey(Grouped.with(KEYS, orders))
          .windowedBy(SessionWindows.ofInactivityGapAndGrace(Duration.ofSeconds(1), grace))
          .emitStrategy(EmitStrategy.onWindowClose())
          .aggregate(Totals::empty, Totals::add, Totals::merge, totalsStore()));
      case "join" -> in.join(b.table(id + "-customers", Consumed.with(KEYS, json(Customer.class))),
              (o, c) -> new Enriched(o.id(), o.customer(), o.product(), o.country(), o.status(), o.cents(), o.pieces(),
                  o.agent(), c.name(), c.tier()),
              Joined.with(KEYS, orders, json(Customer.class)))
          .to(out, Produced.with(KEYS, json(Enriched.class)));
      case "pattern" -> {
        b.addStateStore(Stores.keyValueStoreBuilder(
            Stores.persistentKeyValueStore("waiting"), Serdes.Bytes(), json(Attempt.class)));
        b.addStateStore(Stores.keyValueStoreBuilder(
            Stores.persistentKeyValueStore("declined"), KEYS, json(Declined.class)).withCachingEnabled());
        in.repartition(Repartitioned.with(KEYS, orders))
            .process(() -> new Retries(grace.toMillis()), "waiting", "declined")
            .to(out, Produced.with(KEYS, json(Alert.class)));
      }
      default -> throw new IllegalArgumentException("there is no job " + job);
    }
    return b.build();
  }

  /**
   * Returns the store of windows or sessions. With the default retention, a window expires as soon as it closes. Kafka
   * Streams looks for closed windows only once a second, and would then miss them. With a cache, its first search for
   * closed windows takes minutes, because it visits every cache segment since the Unix epoch.
   */
  private static <S extends StateStore> Materialized<String, Totals, S> totalsStore() {
    return Materialized.<String, Totals, S>with(KEYS, json(Totals.class))
        .withRetention(Duration.ofMinutes(1)).withCachingDisabled();
  }

  private static void summarize(String out, KTable<Windowed<String>, Totals> totals) {
    totals.toStream()
        .map((k, t) -> KeyValue.pair(k.key(), new Summary(k.key(), k.window().start(), t.orders(), t.cents(), t.largest())))
        .to(out, Produced.with(KEYS, json(Summary.class)));
  }

  /**
   * Finds two declined orders and then a paid one within a minute. Orders arrive out of order after the repartition
   * topic, so they wait for the grace period in a store that is sorted by time.
   */
  private static final class Retries implements Processor<String, Order, String, Alert> {
    private final long grace;
    private ProcessorContext<String, Alert> context;
    private KeyValueStore<Bytes, Attempt> waiting;
    private KeyValueStore<String, Declined> declined;
    private long matchedUpTo; // scans begin here, after the deleted rows

    Retries(long grace) {
      this.grace = grace;
    }

    @Override
    public void init(ProcessorContext<String, Alert> context) {
      this.context = context;
      waiting = context.getStateStore("waiting");
      declined = context.getStateStore("declined");
      context.schedule(Duration.ofMillis(100), PunctuationType.WALL_CLOCK_TIME, now -> matchDue());
    }

    @Override
    public void process(Record<String, Order> r) {
      Order o = r.value();
      waiting.put(key(r.timestamp(), o.id()),
          new Attempt(o.customer(), o.id(), o.status().equals("declined"), o.cents(), r.timestamp()));
    }

    private static Bytes key(long time, String id) {
      byte[] text = id.getBytes(StandardCharsets.UTF_8);
      return Bytes.wrap(ByteBuffer.allocate(Long.BYTES + text.length).putLong(time).put(text).array());
    }

    private void matchDue() {
      long upTo = context.currentStreamTimeMs() - grace;
      if (upTo <= matchedUpTo) {
        return;
      }
      try (KeyValueIterator<Bytes, Attempt> due = waiting.range(key(matchedUpTo, ""), key(upTo, ""))) {
        due.forEachRemaining(row -> {
          match(row.value);
          waiting.put(row.key, null);
        });
      }
      matchedUpTo = upTo;
    }

    private void match(Attempt a) {
      Declined before = declined.get(a.customer());
      if (a.declined()) {
        declined.put(a.customer(), new Declined(before == null ? null : before.second(), a));
      } else if (before != null) {
        declined.put(a.customer(), null);
        if (before.first() != null && a.time() - before.first().time() < 60_000) {
          long cents = before.first().cents() + before.second().cents() + a.cents();
          context.forward(new Record<>(a.customer(), new Alert(a.customer(), a.id(), cents), a.time()));
        }
      }
    }
  }

  private static <T> Serde<T> json(Class<T> type) {
    ObjectWriter writer = MAPPER.writerFor(type);
    ObjectReader reader = MAPPER.readerFor(type);
    return Serdes.serdeFrom((topic, value) -> {
      try {
        return value == null ? null : writer.writeValueAsBytes(value);
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }, (topic, bytes) -> {
      try {
        return bytes == null ? null : reader.<T>readValue(bytes);
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    });
  }
}
