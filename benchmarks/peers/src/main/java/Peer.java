// SPDX-License-Identifier: Apache-2.0

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.producer.ProducerConfig;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.state.KeyValueStore;

/**
 * Kafka Streams' side of the groups nexmark and recovery. It has the topologies of benchmarks/internal/app, and
 * takes the same commands on its standard input.
 */
public final class Peer {
  private final Map<String, String> flags = new HashMap<>();
  private KafkaStreams streams;

  public static void main(String[] args) throws Exception {
    Peer p = new Peer();
    for (int i = 0; i + 1 < args.length; i += 2) {
      p.flags.put(args[i].substring(1), args[i + 1]);
    }
    BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
    for (String line = commands.readLine(); line != null; line = commands.readLine()) {
      String[] words = line.split(" ");
      if (words[0].equals("run")) {
        p.run(words[1]);
        System.out.println("running");
      } else {
        // Leave the group, or the next run under this id would wait for the session to end.
        p.streams.close(CloseOptions.timeout(Duration.ofMinutes(1))
            .withGroupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP));
        System.out.println("stopped");
      }
    }
    System.exit(0);
  }

  private void run(String id) throws Exception {
    Properties c = new Properties();
    c.put(StreamsConfig.APPLICATION_ID_CONFIG, id);
    c.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, flags.get("brokers"));
    c.put(StreamsConfig.NUM_STREAM_THREADS_CONFIG, flags.get("workers"));
    c.put(StreamsConfig.COMMIT_INTERVAL_MS_CONFIG, flags.get("commit"));
    c.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, flags.get("cache"));
    c.put(StreamsConfig.STATE_DIR_CONFIG, Path.of(flags.get("data"), id).toString());
    c.put(StreamsConfig.TOPOLOGY_OPTIMIZATION_CONFIG, StreamsConfig.OPTIMIZE);
    c.put(StreamsConfig.consumerPrefix(ConsumerConfig.AUTO_OFFSET_RESET_CONFIG), "earliest");
    c.put(StreamsConfig.producerPrefix(ProducerConfig.LINGER_MS_CONFIG), flags.get("linger"));
    c.put(StreamsConfig.producerPrefix(ProducerConfig.BATCH_SIZE_CONFIG), flags.get("batch"));
    c.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
    c.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.ByteArraySerde.class);
    c.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG,
        flags.get("exactly-once").equals("true") ? StreamsConfig.EXACTLY_ONCE_V2 : StreamsConfig.AT_LEAST_ONCE);
    c.put(StreamsConfig.NUM_STANDBY_REPLICAS_CONFIG, flags.get("standbys"));
    int session = Integer.parseInt(flags.get("session"));
    if (session > 0) {
      c.put(StreamsConfig.consumerPrefix(ConsumerConfig.SESSION_TIMEOUT_MS_CONFIG), session);
      // A third of the session timeout, as Kafka's documentation advises. Millrace does the same.
      c.put(StreamsConfig.consumerPrefix(ConsumerConfig.HEARTBEAT_INTERVAL_MS_CONFIG), Math.min(3000, session / 3));
    }

    StreamsBuilder b = new StreamsBuilder();
    if (flags.get("nexmark").isEmpty()) {
      b.stream(flags.get("input"), Consumed.with(Serdes.String(), Serdes.ByteArray())).groupByKey()
          .count(Materialized.<String, Long, KeyValueStore<Bytes, byte[]>>as("counts"))
          .toStream().to(id, Produced.with(Serdes.String(), Serdes.Long()));
    } else {
      new Nexmark(b, flags.get("nexmark"), id).build(flags.get("topology"));
    }
    streams = new KafkaStreams(b.build(c), c);
    CountDownLatch running = new CountDownLatch(1);
    streams.setStateListener((now, before) -> {
      if (now == KafkaStreams.State.RUNNING) {
        running.countDown();
      }
    });
    streams.start();
    if (!running.await(10, TimeUnit.MINUTES)) {
      throw new IllegalStateException("not running after 10 minutes: " + streams.state());
    }
  }
}
