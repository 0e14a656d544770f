// SPDX-License-Identifier: Apache-2.0

import org.apache.kafka.streams.tests.StreamsSmokeTest;

/** Runs the smoke test of Kafka Streams, and ends with standard input, so that it does not outlive the test. */
public final class StreamsSmoke {
  public static void main(String[] args) throws Exception {
    new Thread(() -> {
      new java.util.Scanner(System.in).hasNextLine();
      System.exit(0); // an instance leaves its group in a shutdown hook
    }).start();
    StreamsSmokeTest.main(args);
    System.out.println("main has returned");
  }
}
