// SPDX-License-Identifier: Apache-2.0

package rig

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

// KeepCompilers is a JVM option that keeps the JIT compiler threads alive, so that [Used] sees all their CPU time.
const KeepCompilers = "-XX:-UseDynamicNumberOfCompilerThreads"

// FlinkVersion must match benchmarks/peers/flink/pom.xml.
const FlinkVersion = "2.3.0"

// StreamsCommand compiles a Kafka Streams program of benchmarks/peers into dir, and returns the command that runs it.
func StreamsCommand(ctx context.Context, dir, class string) ([]string, error) {
	jars, err := kafkanode.Classpath()
	if err != nil {
		return nil, fmt.Errorf("get the jars of Kafka Streams: %w", err)
	}
	return javaCommand(ctx, dir, jars, filepath.Join("src", "main", "java"), class)
}

// FlinkCommand compiles a Flink program of benchmarks/peers into dir, and returns the command that runs it.
func FlinkCommand(ctx context.Context, dir, class string) ([]string, error) {
	jars, err := kafkanode.Jars("flink", "Apache Flink (200 MB)", "benchmarks", "peers", "flink", "pom.xml")
	if err != nil {
		return nil, fmt.Errorf("get the jars of Flink: %w", err)
	}
	return javaCommand(ctx, dir, filepath.Join(jars, "*"), "flink", class)
}

// javaCommand compiles a subdirectory of benchmarks/peers. The JVM uses G1 and chooses its own heap size.
func javaCommand(ctx context.Context, dir, jars, source, class string) ([]string, error) {
	source, classes := filepath.Join("benchmarks", "peers", source), filepath.Join(dir, class)
	files, err := filepath.Glob(filepath.Join(source, "*.java"))
	if err != nil {
		return nil, err
	}
	javac := exec.CommandContext(ctx, "javac", "-J-XX:TieredStopAtLevel=1", "--release", "25", "-nowarn", "-cp", jars, "-d", classes)
	javac.Args = append(javac.Args, files...)
	if text, err := javac.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("compile %s, which needs JDK 25: %w\n%s", source, err, text)
	}
	logging := filepath.Join(dir, "log4j2.yaml")
	if err := kafkanode.WriteLogging(logging); err != nil {
		return nil, err
	}
	classpath := strings.Join([]string{classes, source, jars}, string(os.PathListSeparator)) // the source may have META-INF
	return append([]string{"java"}, kafkanode.CommandLine([]string{"-XX:+UseG1GC", KeepCompilers}, logging, classpath, class)...), nil
}
