// SPDX-License-Identifier: Apache-2.0

//go:build unix

package doctor

import (
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
)

func TestAdvisedFlagsExistInApplications(t *testing.T) {
	help, err := exec.CommandContext(t.Context(), testkit.Build(t, "examples/hello"), "--help").CombinedOutput()
	if err != nil {
		t.Fatalf("hello --help: %v\n%s", err, help)
	}
	troubled := overview(t, `{
		"instances":[{"paused":true,"stall":"its commit waits","tasks":[{"streamTime":60000,"running":true}]}],
		"silent":[{"error":"token"},{"error":"x509"},{"error":"timeout"}]}`)
	var flags []string
	for _, f := range diagnoseApplication(troubled, troubled) {
		flags = append(flags, regexp.MustCompile(`--[a-z-]+`).FindAllString(f.Remedy, -1)...)
	}
	if len(flags) == 0 {
		t.Fatal("no remedy names a flag")
	}
	for _, flag := range flags {
		if !regexp.MustCompile(`(?m)^\s+-?` + flag[1:] + `(\s|$)`).Match(help) {
			t.Errorf("a remedy names %s, which millrace.Main does not have", flag)
		}
	}
}

func TestTheSignalAdvisedForStallsPrintsGoroutineStacks(t *testing.T) {
	if !strings.Contains(stallRemedy, "kill -QUIT") {
		t.Fatalf("the remedy for a stall is %q, want kill -QUIT", stallRemedy)
	}
	var log testkit.Log
	app := exec.CommandContext(t.Context(), testkit.Build(t, "examples/hello"),
		"--data", t.TempDir(), "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0")
	app.Stdout, app.Stderr = &log, &log
	if err := app.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = app.Wait() }) // reaps the process if the test fails early
	testkit.Until(t, "the application has started", func() bool { return strings.Contains(log.String(), "http://") })
	if err := app.Process.Signal(syscall.SIGQUIT); err != nil {
		t.Fatal(err)
	}
	if err := app.Wait(); err == nil || !strings.Contains(log.String(), "millrace/internal/engine.") {
		t.Errorf("the application ended with %v, want a failure with the engine's stacks:\n%s", err, log.String())
	}
}
