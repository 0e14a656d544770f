// SPDX-License-Identifier: Apache-2.0

package clients_test

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

var suiteRun = flag.String("suite-run", ".", "run only those tests of franz-go and sarama that match the `pattern`")

// programsEnv names the folder of the built programs, and is set only inside the namespaces.
const programsEnv = "MILLRACE_SUITE_PROGRAMS"

// TestClusterPassesTheTestsOfFranzGo runs the tests of package kgo on three brokers. Its tests of SCRAM get three others.
func TestClusterPassesTheTestsOfFranzGo(t *testing.T) {
	programs, inside := isolate(t, func(dir string) {
		buildSuite(t, dir, "github.com/twmb/franz-go/pkg/kgo")
	})
	if !inside {
		return
	}
	exe, password := filepath.Join(programs, "millrace"), filepath.Join(t.TempDir(), "password")
	c := startCluster(t, exe, 3, func(int) []string { return nil })
	c.must(os.WriteFile(password, []byte("admin-secret"), 0o600))
	secured := startCluster(t, exe, 3, func(int) []string {
		return []string{"--sasl", "SCRAM-SHA-256", "--admin", "admin", "--admin-password-file", password}
	}, kgo.SASL(scram.Auth{User: "admin", Pass: "admin-secret"}.AsSha256Mechanism()))
	suite := exec.CommandContext(t.Context(), filepath.Join(programs, "suite"), "-test.parallel=4")
	suite.Env = append(os.Environ(), "KGO_SEEDS="+c.seeds(), "KGO_TEST_RF=3", "KGO_TEST_RECORDS=20000", "KGO_LOG_LEVEL=none",
		"KGO_TEST_SCRAM_SEEDS="+secured.seeds(), "KGO_TEST_SCRAM=admin:admin-secret")
	runSuite(t, suite, "testdata/cluster/franz-go.txt")
}

// isolate builds millrace and what build adds, and runs the test again in namespaces of its own: the suites use fixed
// ports, which must not be those of other programs. It returns the folder of the programs, and whether this is that run.
func isolate(t *testing.T, build func(dir string)) (programs string, inside bool) {
	t.Helper()
	needLong(t)
	if programs = os.Getenv(programsEnv); programs != "" {
		return programs, true
	}
	unshare := func(args ...string) *exec.Cmd {
		return exec.CommandContext(t.Context(), "unshare", append([]string{
			"--map-root-user", "--net", "--pid", "--kill-child", "sh", "-c", `ip link set lo up && "$@"`, "sh",
		}, args...)...)
	}
	if out, err := unshare("true").CombinedOutput(); err != nil {
		t.Skipf("needs Linux with user namespaces, unshare and ip (apt-get install util-linux iproute2): %v: %s", err, out)
	}
	programs = t.TempDir()
	exe, absErr := filepath.Abs(buildBundled(t))
	self, selfErr := os.Executable()
	if err := errors.Join(absErr, selfErr, os.Symlink(exe, filepath.Join(programs, "millrace"))); err != nil {
		t.Fatal(err)
	}
	build(programs)
	again := unshare(self, "-test.v", "-test.run=^"+t.Name()+"$", "-suite-run="+*suiteRun)
	again.Env = append(os.Environ(), programsEnv+"="+programs)
	again.Stdout = t.Output()
	again.Stderr = again.Stdout
	if err := again.Run(); err != nil {
		t.Errorf("in the namespaces: %v", err)
	}
	return programs, false
}

// buildSuite compiles the tests of a package, in the version of go.mod, to the program "suite". The link "source" leads to
// the package in the module cache.
func buildSuite(t *testing.T, dir, pkg string, flags ...string) {
	t.Helper()
	source, err := exec.CommandContext(t.Context(), "go", "list", "-f", "{{.Dir}}", pkg).Output()
	if source := strings.TrimSpace(string(source)); err == nil {
		args := append([]string{"test", "-c", "-o", filepath.Join(dir, "suite")}, flags...)
		err = errors.Join(command(t.Context(), source, "go", args...), os.Symlink(source, filepath.Join(dir, "source")))
	}
	if err != nil {
		t.Fatalf("build the tests of %s: %v", pkg, err)
	}
}

// testResult is the line with which a test of the top level ends.
var testResult = regexp.MustCompile(`(?m)--- (PASS|FAIL|SKIP): (\w+) \(.*`)

// testTurn is the line before the output of a test, or of one of its subtests.
var testTurn = regexp.MustCompile(`^=== (?:RUN|CONT|NAME) +(\w+)`)

// runSuite runs a compiled test suite but for the tests of the list. Every other test must pass: none may skip itself.
func runSuite(t *testing.T, suite *exec.Cmd, list string) {
	t.Helper()
	leftOut := readLeftOut(t, list)
	suite.Dir = filepath.Join(filepath.Dir(suite.Path), "source")
	suite.Args = append(suite.Args, "-test.v", "-test.timeout=10m", "-test.run="+*suiteRun, "-test.skip=^("+strings.Join(leftOut, "|")+")$")
	stdout, err := suite.StdoutPipe()
	suite.Stderr = suite.Stdout
	if err := errors.Join(err, suite.Start()); err != nil {
		t.Fatal(err)
	}
	var recent []string                                  // since the last result
	passed, speaks, said := 0, "", map[string][]string{} // tests run in parallel
	for lines := bufio.NewReader(stdout); ; {
		line, err := lines.ReadString('\n')
		if err != nil {
			break
		}
		if turn := testTurn.FindStringSubmatch(line); turn != nil {
			speaks = turn[1]
		}
		recent, said[speaks] = append(recent, line), append(said[speaks], line)
		result := testResult.FindStringSubmatch(line)
		if result == nil {
			continue
		}
		if result[1] == "PASS" {
			passed++
			t.Log(strings.TrimPrefix(result[0], "--- "))
		} else {
			t.Errorf("%s\n%s", strings.TrimPrefix(result[0], "--- "), ends(said[result[2]]))
		}
		recent = nil
	}
	if err := suite.Wait(); err != nil || passed == 0 {
		t.Errorf("the suite ended with %v:\n%s", err, ends(recent))
	}
	t.Logf("%d tests passed, %d are left out by %s", passed, len(leftOut), list)
}

// ends joins lines, without the middle if they are many.
func ends(lines []string) string {
	const kept = 150
	if n := len(lines); n > 2*kept {
		lines = slices.Concat(lines[:kept], []string{fmt.Sprintf("(%d more lines)\n", n-2*kept)}, lines[n-kept:])
	}
	return strings.Join(lines, "")
}

// readLeftOut returns the names in a list whose lines are "name: reason".
func readLeftOut(t *testing.T, list string) (names []string) {
	t.Helper()
	text, err := os.ReadFile(list)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		name, reason, _ := strings.Cut(line, ": ")
		if reason == "" {
			t.Fatalf("%s gives no reason for %s", list, name)
		}
		names = append(names, name)
	}
	return names
}
