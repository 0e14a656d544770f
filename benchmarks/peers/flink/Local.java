// SPDX-License-Identifier: Apache-2.0

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.runtime.client.JobCancellationException;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.util.ExceptionUtils;

/** Runs Flink inside this process, with its state on the heap and all its ports on the loopback interface. */
final class Local {
  private Local() {}

  /** Returns the settings of a job that keeps its files in a directory. */
  static Configuration configuration(String directory, String checkpointInterval) throws Exception {
    Path files = Files.createDirectories(Path.of(directory).toAbsolutePath());
    Configuration c = new Configuration();
    for (String host : List.of("jobmanager.bind-host", "jobmanager.rpc.address", "rest.address", "rest.bind-address",
        "taskmanager.bind-host", "taskmanager.host")) {
      c.setString(host, "127.0.0.1");
    }
    c.setString("rest.bind-port", "0");
    c.setString("io.tmp.dirs", files.toString());
    c.setString("execution.checkpointing.dir", files.toUri().toString());
    c.setString("execution.checkpointing.interval", checkpointInterval);
    c.setString("pipeline.object-reuse", "true");
    c.setString("restart-strategy.type", "none");
    c.setString("table.local-time-zone", "UTC");
    return c;
  }

  static StreamExecutionEnvironment environment(Configuration c) {
    return StreamExecutionEnvironment.createLocalEnvironment(2, c);
  }

  /** Ends the process if the job fails, so that the benchmark does not wait for it. */
  static void exitOnFailure(JobClient job) {
    job.getJobExecutionResult().whenComplete((result, failure) -> {
      if (failure != null && ExceptionUtils.findThrowable(failure, JobCancellationException.class).isEmpty()) {
        failure.printStackTrace();
        System.err.println(ExceptionUtils.findThrowable(failure, t -> t.getCause() == null).orElse(failure));
        Runtime.getRuntime().halt(1);
      }
    });
  }
}
