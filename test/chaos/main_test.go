// SPDX-License-Identifier: Apache-2.0

//go:build linux

package chaos

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
)

const (
	binaryVariable = "CHAOS_BINARY"
	// privateVariable is set for the copy of the test process that has namespaces of its own.
	privateVariable = "CHAOS_PRIVATE"
)

// private reports whether this process may make links and mounts that the machine does not see.
func private() bool { return os.Getenv(privateVariable) != "" }

func TestMain(m *testing.M) {
	flag.Parse()
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// run builds the binary while the machine's network is in reach, and runs the tests in namespaces if it can.
func run(m *testing.M) (int, error) {
	if private() || testing.Short() {
		return m.Run(), nil
	}
	if os.Getenv(binaryVariable) == "" {
		binary, err := testkit.TryBuild("cmd/millrace")
		if err != nil {
			return 0, err
		}
		if err := os.Setenv(binaryVariable, binary); err != nil {
			return 0, err
		}
	}

	probe := inNamespaces("sh", "-c", "ip link add name hub type bridge && ip link add name one type veth peer name two && mount -t tmpfs tmpfs .")
	if out, err := probe.CombinedOutput(); err != nil {
		fmt.Printf("no namespaces, so the tests run on loopback without cut links and full disks: %v %s\n", err, out)
		return m.Run(), nil
	}
	runtime.LockOSThread() // Pdeathsig is sent when the thread ends
	tests := inNamespaces("sh", append([]string{"-c", `ip link set lo up && exec "$@"`, "sh"}, os.Args...)...)
	tests.Env, tests.Stdout, tests.Stderr = append(os.Environ(), privateVariable+"=1"), os.Stdout, os.Stderr
	err := tests.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		return exit.ExitCode(), nil
	}
	return 0, err
}

func inNamespaces(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	return cmd
}

// thisBuild returns the binary under test. It lists the binary's sources, so that go test does not reuse a result
// after they have changed.
func thisBuild(t *testing.T) string {
	t.Helper()
	if testing.Short() {
		t.Skip("starts processes")
	}
	for _, dir := range []string{"../../broker", "../../cmd/millrace"} {
		must(t, filepath.WalkDir(dir, func(_ string, _ fs.DirEntry, err error) error { return err }))
	}
	return os.Getenv(binaryVariable)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
