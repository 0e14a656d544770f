// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

// A process is a subprocess: an application that takes commands, or a broker that prints its address.
type process struct {
	cmd   *exec.Cmd
	stdin io.WriteCloser
	lines chan string // its standard output; closed when it has exited
	log   string
}

// launch starts a program and redirects its standard error to the file log.
func launch(ctx context.Context, log string, argv ...string) (*process, error) {
	errs, err := os.Create(log)
	if err != nil {
		return nil, fmt.Errorf("make a log: %w", err)
	}
	defer errs.Close()
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stderr = errs
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, fmt.Errorf("make a pipe: %w", err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, fmt.Errorf("make a pipe: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", argv[0], err)
	}
	p := &process{cmd: cmd, stdin: stdin, lines: make(chan string, 1), log: log}
	go func() { // runs until the program exits; stop waits for it
		defer close(p.lines)
		for in := bufio.NewScanner(stdout); in.Scan(); {
			p.lines <- in.Text()
		}
	}()
	return p, nil
}

// line returns the next line of the program's output.
func (p *process) line() (string, error) {
	text, ok := <-p.lines
	if !ok {
		return "", p.exitError()
	}
	return text, nil
}

// exitError returns the error for a program that has exited, with the end of its log.
func (p *process) exitError() error {
	said, _ := os.ReadFile(p.log)
	return fmt.Errorf("%s has ended: %s", p.cmd.Path, said[max(0, len(said)-2000):])
}

// request sends a command and waits for the expected response.
func (p *process) request(order, answer string) error {
	if _, err := io.WriteString(p.stdin, order+"\n"); err != nil {
		return fmt.Errorf("order %q: %w", order, err)
	}
	switch got, err := p.line(); {
	case err != nil:
		return fmt.Errorf("order %q: %w", order, err)
	case got != answer:
		return fmt.Errorf("order %q: answered %q", order, got)
	}
	return nil
}

// stop closes the program's input, interrupts it and waits for it. It kills a program that has not exited after 30 s.
func (p *process) stop() error {
	_ = p.stdin.Close()
	_ = p.cmd.Process.Signal(os.Interrupt)
	late := time.AfterFunc(30*time.Second, func() { _ = p.cmd.Process.Kill() })
	defer late.Stop()
	for range p.lines { // discard the remaining output
	}
	var exit *exec.ExitError
	if err := p.cmd.Wait(); err != nil && !errors.As(err, &exit) {
		return fmt.Errorf("wait for %s: %w", p.cmd.Path, err)
	}
	return nil
}

// usage is the CPU time and memory that a process has used.
type usage struct {
	cpu       time.Duration // of all threads except the JIT compilers
	compilers time.Duration // of a JVM's JIT compilers; kept apart because whichever workload runs first would pay for this one-off work
	peak, now int64         // bytes resident
}

// used measures a process.
func used(pid int) (u usage, err error) {
	if u.compilers, err = compilerTime(pid); err != nil {
		return usage{}, err
	}
	all, err := cpuTime(pid)
	if err != nil {
		return usage{}, err
	}
	u.cpu = all - u.compilers
	err = readSizes(pid, "status", map[string]*int64{"VmHWM:": &u.peak, "VmRSS:": &u.now})
	return u, err
}

// proportionalMemory returns a process's proportional set size in bytes: a shared page is divided among the processes
// that map it.
func proportionalMemory(pid int) (bytes int64, err error) {
	err = readSizes(pid, "smaps_rollup", map[string]*int64{"Pss:": &bytes})
	return bytes, err
}

// readSizes reads the named sizes from /proc/pid/file and stores them in bytes.
func readSizes(pid int, file string, sizes map[string]*int64) error {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	if err != nil {
		return fmt.Errorf("measure: %w", err)
	}
	for name, to := range sizes {
		_, rest, _ := strings.Cut(string(text), name)
		if fields := strings.Fields(rest); len(fields) > 0 {
			kib, err := strconv.ParseInt(fields[0], 10, 64)
			if err != nil {
				return fmt.Errorf("measure: %w", err)
			}
			*to = kib << 10
		}
	}
	return nil
}
