// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
)

// pinned is set in the environment of a run that taskset has started.
const pinned = "MILLRACE_BENCH_PINNED"

// pin restricts this program and its subprocesses to the same CPUs, by re-executing itself under taskset. Without
// taskset they share all CPUs.
func (b *bench) pin() error {
	if b.cpus == "" || os.Getenv(pinned) != "" {
		return nil
	}
	taskset, err := exec.LookPath("taskset")
	if err != nil || exec.Command(taskset, "-c", b.cpus, "true").Run() != nil { // not Linux, or only one CPU
		b.cpus = ""
		return nil
	}
	argv := append([]string{taskset, "-c", b.cpus}, os.Args...)
	if err := syscall.Exec(taskset, argv, append(os.Environ(), pinned+"=1")); err != nil {
		return fmt.Errorf("start again under taskset: %w", err)
	}
	return nil
}
