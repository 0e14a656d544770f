// SPDX-License-Identifier: Apache-2.0

import java.util.Map;
import java.util.Properties;
import java.util.Scanner;
import java.util.TreeMap;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.processor.StandbyUpdateListener;
import org.apache.kafka.streams.processor.TaskId;

/**
 * Instances of an application in a streams group, which counts the values of "words" into "counted", exactly once. The word
 * "poison" shuts the application down. Arguments: the broker and a state folder. It reads the commands "start NAME", "stop NAME"
 * and "hosts NAME", and ends with standard input. The instances are static members.
 */
public final class StreamsGroup {
  public static void main(String[] args) {
    Map<String, KafkaStreams> instances = new TreeMap<>();
    for (Scanner in = new Scanner(System.in); in.hasNext(); ) {
      String command = in.next(), name = in.next();
      switch (command) {
        case "start" -> instances.put(name, start(args[0], args[1], name));
        case "stop" -> instances.get(name).close();
        default -> {
          Map<String, Integer> hosts = new TreeMap<>();
          instances.get(name).metadataForAllStreamsClients().forEach(m -> hosts.put(m.host(), m.topicPartitions().size()));
          System.out.println(name + " knows " + hosts);
        }
      }
    }
    Runtime.getRuntime().halt(0);
  }

  static KafkaStreams start(String broker, String dir, String name) {
    Properties c = new Properties();
    c.putAll(Map.of("application.id", "counter", "bootstrap.servers", broker, "state.dir", dir + "/" + name,
        "group.protocol", "streams", "group.instance.id", name, "application.server", name + ":80",
        "processing.guarantee", "exactly_once_v2", "statestore.cache.max.bytes", "0",
        "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class));
    StreamsBuilder b = new StreamsBuilder();
    b.<String, String>stream("words").groupBy((key, word) -> {
      if (word.equals("poison")) {
        throw new IllegalArgumentException(word);
      }
      return word;
    }).count().toStream().mapValues((word, n) -> word + "=" + n).to("counted");

    KafkaStreams streams = new KafkaStreams(b.build(), c);
    streams.setUncaughtExceptionHandler(e -> StreamThreadExceptionResponse.SHUTDOWN_APPLICATION);
    streams.setStateListener((now, before) -> System.out.println(name + " is " + now));
    streams.setStandbyUpdateListener(new StandbyUpdateListener() {
      public void onUpdateStart(TopicPartition p, String store, long offset) {}

      public void onBatchLoaded(TopicPartition p, String store, TaskId task, long offset, long size, long end) {}

      public void onUpdateSuspended(TopicPartition p, String store, long offset, long end, SuspendReason reason) {
        System.out.println(name + " has a copy " + reason);
      }
    });
    streams.start();
    return streams;
  }
}
