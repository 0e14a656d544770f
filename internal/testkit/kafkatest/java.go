// SPDX-License-Identifier: Apache-2.0

package kafkatest

import (
	"errors"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

// Java compiles a single-class file against Apache Kafka, Kafka Streams and any additional jars. It returns a function
// that builds commands to run the class. It skips the test if Apache Kafka or the Java compiler is unavailable.
func Java(t testing.TB, file string, more ...string) func(args ...string) *exec.Cmd {
	t.Helper()
	cp, dir := classpath(t), t.TempDir()
	// A Java runtime may include the compiler module without the javac command.
	modules, err := exec.CommandContext(t.Context(), "java", "--list-modules").Output()
	if err != nil || !strings.Contains(string(modules), "jdk.compiler@") {
		testkit.Missing(t, errors.New("Java's compiler is missing: install a JDK 25 or newer"))
	}
	jars, err := filepath.Glob(cp) // only the javac launcher expands "*"
	if err != nil {
		t.Fatal(err)
	}
	jars = append(jars, more...)
	list := string(filepath.ListSeparator)
	out, err := exec.CommandContext(t.Context(), "java", "-XX:TieredStopAtLevel=1", "-m", "jdk.compiler/com.sun.tools.javac.Main",
		"--release", "25", "-nowarn", "-proc:none", "-cp", strings.Join(jars, list), "-d", dir, file).CombinedOutput()
	if err != nil {
		t.Fatalf("compile %s: %v\n%s", file, err, out)
	}
	config := filepath.Join(dir, "log4j2.yaml")
	if err := kafkanode.WriteLogging(config); err != nil {
		t.Fatal(err)
	}
	class := strings.TrimSuffix(filepath.Base(file), ".java")
	line := kafkanode.CommandLine(kafkanode.ShortLife, config, strings.Join(append([]string{dir, cp}, more...), list), class)
	return func(args ...string) *exec.Cmd {
		return exec.Command("java", append(slices.Clip(line), args...)...)
	}
}
