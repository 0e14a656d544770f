// SPDX-License-Identifier: Apache-2.0

// Package rig has what all benchmark groups need: it starts programs and brokers, measures their CPU time and memory,
// and draws charts.
package rig

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"
)

// A Process is a subprocess that takes commands on its standard input and responds on its standard output.
type Process struct {
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	lines  chan string   // its standard output
	exited chan struct{} // closed when its standard output has ended
	log    string
}

// Launch starts a program and redirects its standard error to the file log.
func Launch(ctx context.Context, log string, argv ...string) (*Process, error) {
	errs, err := os.Create(log)
	if err != nil {
		return nil, fmt.Errorf("create a log: %w", err)
	}
	defer errs.Close()
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stderr = errs
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, fmt.Errorf("create a pipe: %w", err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, fmt.Errorf("create a pipe: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", argv[0], err)
	}
	p := &Process{cmd: cmd, stdin: stdin, lines: make(chan string, 1), exited: make(chan struct{}), log: log}
	go func() { // runs until the program exits; Stop waits for it
		defer close(p.lines)
		defer close(p.exited)
		for in := bufio.NewScanner(stdout); in.Scan(); {
			p.lines <- in.Text()
		}
	}()
	return p, nil
}

// PID returns the process id.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Line returns the next line of the program's output.
func (p *Process) Line() (string, error) {
	text, ok := <-p.lines
	if !ok {
		return "", p.Err()
	}
	return text, nil
}

// Lines returns the program's output. The channel is closed when the program has exited.
func (p *Process) Lines() <-chan string { return p.lines }

// Err returns nil while the program runs. After it has exited, Err returns an error with the end of its log.
func (p *Process) Err() error {
	select {
	case <-p.exited:
		text, _ := os.ReadFile(p.log)
		return fmt.Errorf("%s has exited: %s", p.cmd.Path, text[max(0, len(text)-2000):])
	default:
		return nil
	}
}

// Request sends a command and waits for the expected response.
func (p *Process) Request(command, response string) error {
	if _, err := io.WriteString(p.stdin, command+"\n"); err != nil {
		return errors.Join(fmt.Errorf("command %q: %w", command, err), p.Err())
	}
	switch got, err := p.Line(); {
	case err != nil:
		return fmt.Errorf("command %q: %w", command, err)
	case got != response:
		return fmt.Errorf("command %q: the response is %q", command, got)
	}
	return nil
}

// Listening returns the address that a broker prints in its first line.
func (p *Process) Listening() (string, error) {
	line, err := p.Line()
	if err != nil {
		return "", err
	}
	addr, ok := strings.CutPrefix(line, "listening on ")
	if !ok {
		return "", fmt.Errorf("the broker printed %q", line)
	}
	return addr, nil
}

// Kill kills the program like kill -9. The caller must still call Stop.
func (p *Process) Kill() error { return p.cmd.Process.Kill() }

// Stop closes the program's input, interrupts it and waits for it. It kills a program that has not exited after 30 s.
func (p *Process) Stop() error {
	_ = p.stdin.Close()
	_ = p.cmd.Process.Signal(os.Interrupt)
	late := time.AfterFunc(30*time.Second, func() { _ = p.Kill() })
	defer late.Stop()
	for range p.lines { // discard the remaining output
	}
	var exit *exec.ExitError
	if err := p.cmd.Wait(); err != nil && !errors.As(err, &exit) {
		return fmt.Errorf("wait for %s: %w", p.cmd.Path, err)
	}
	return nil
}
