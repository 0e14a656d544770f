// SPDX-License-Identifier: Apache-2.0

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.LocalDateTime;
import java.time.ZoneOffset;
import java.util.List;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.annotation.DataTypeHint;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;
import org.apache.flink.table.functions.ScalarFunction;
import org.apache.flink.util.ExceptionUtils;

/** Runs Flink inside this process, with its state on the heap and all its ports on the loopback interface. */
public final class Local {
  static final int PARALLELISM = 2;

  private Local() {}

  /** Returns the settings of a job that keeps its files in a directory. */
  static Configuration configuration(String directory) throws Exception {
    Path files = Files.createDirectories(Path.of(directory).toAbsolutePath());
    Configuration c = new Configuration();
    for (String host : List.of("jobmanager.bind-host", "jobmanager.rpc.address", "rest.address", "rest.bind-address",
        "taskmanager.bind-host", "taskmanager.host")) {
      c.setString(host, "127.0.0.1");
    }
    c.setString("rest.bind-port", "0");
    c.setString("io.tmp.dirs", files.toString());
    c.setString("execution.checkpointing.dir", files.toUri().toString());
    c.setString("execution.checkpointing.interval", "1 s");
    c.setString("pipeline.object-reuse", "true");
    c.setString("restart-strategy.type", "none");
    c.setString("table.local-time-zone", "UTC");
    return c;
  }

  static StreamExecutionEnvironment environment(Configuration c) {
    return StreamExecutionEnvironment.createLocalEnvironment(PARALLELISM, c);
  }

  /** Returns a table environment with the function MILLIS. */
  static StreamTableEnvironment tables(StreamExecutionEnvironment env) {
    StreamTableEnvironment t = StreamTableEnvironment.create(env);
    t.createTemporarySystemFunction("MILLIS", Millis.class);
    return t;
  }

  /** Ends the process after a failure. The benchmark shows the end of the log, so the root cause is printed last. */
  static void exit(Throwable failure) {
    failure.printStackTrace();
    System.err.println(ExceptionUtils.findThrowable(failure, t -> t.getCause() == null).orElse(failure));
    Runtime.getRuntime().halt(1);
  }

  /** Converts a timestamp in UTC to ms since the Unix epoch. */
  public static final class Millis extends ScalarFunction {
    public long eval(@DataTypeHint("TIMESTAMP(3)") LocalDateTime time) {
      return time.toInstant(ZoneOffset.UTC).toEpochMilli();
    }
  }
}
