// SPDX-License-Identifier: Apache-2.0

//go:build unix

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/processor"
)

// jobVar has the test's own binary run a job: the test starts itself as several processes.
const jobVar = "BANK_TEST_JOB"

// A job is a broker, or an instance of the program.
type job struct {
	Listen string // the broker's address
	Broker string // the address at which an instance reaches the broker
	Name   string // of the instance
	Data   string
	// Session is the time-out of an instance; 0: 3 s.
	Session time.Duration
}

func TestMain(m *testing.M) {
	text := os.Getenv(jobVar)
	if text == "" {
		os.Exit(m.Run())
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	var j job
	err := json.Unmarshal([]byte(text), &j)
	if err == nil {
		err = j.run(ctx)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, j.Name, "ends:", err)
		os.Exit(1)
	}
}

func (j job) run(ctx context.Context) error {
	if j.Listen == "" {
		return millrace.Run(ctx, topology(), j.config())
	}
	b, err := broker.Open(ctx, broker.Config{Dir: j.Data, Listen: j.Listen, GroupMinSessionTimeout: time.Second, Logger: logger("broker")})
	if err != nil {
		return err
	}
	<-ctx.Done()
	return b.Close()
}

func (j job) config() millrace.Config {
	var engine processor.Config
	engine.InstanceID, engine.Logger = j.Name, logger(j.Name)
	engine.Standbys = 1
	engine.CommitInterval, engine.SessionTimeout = 100*time.Millisecond, cmp.Or(j.Session, 3*time.Second)
	engine.Dial = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, j.Broker)
	}
	return millrace.Config{Brokers: []string{j.Broker}, Data: j.Data, HTTP: "127.0.0.1:0", Engine: engine}
}

func logger(name string) *slog.Logger {
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})).With("process", name)
}

// A process does a job until it is killed.
type process struct {
	job
	cmd  *exec.Cmd
	done chan struct{}
	err  error // once done is closed
}

func startProcess(t *testing.T, j job) *process {
	t.Helper()
	p := &process{job: j}
	p.Restart(t)
	t.Cleanup(p.Kill)
	return p
}

// Restart starts the process again, after Kill.
func (p *process) Restart(t testing.TB) {
	t.Helper()
	text, err := json.Marshal(p.job)
	if err != nil {
		t.Fatal(err)
	}
	cmd, done := exec.Command(os.Args[0]), make(chan struct{})
	cmd.Env = append(os.Environ(), jobVar+"="+string(text))
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p.cmd, p.done = cmd, done
	go func() {
		p.err = cmd.Wait()
		close(done)
	}()
}

// Kill ends the process as kill -9 does.
func (p *process) Kill() {
	_ = p.cmd.Process.Kill() // it may have ended
	<-p.done
}

func (p *process) signal(t *testing.T, s syscall.Signal) {
	t.Helper()
	if err := p.cmd.Process.Signal(s); err != nil {
		t.Fatalf("%v to %s: %v", s, p.Name, err)
	}
}

// A server is a broker that can be killed.
type server interface {
	Kill()
	Restart(t testing.TB)
}

// An instance is a process of the program that reaches the broker through a proxy.
type instance struct {
	*process
	proxy *proxy
}

func startInstance(t *testing.T, name, broker string, session time.Duration) *instance {
	t.Helper()
	x := startProxy(t, broker)
	return &instance{startProcess(t, job{Broker: x.Addr().String(), Name: name, Data: filepath.Join(t.TempDir(), name), Session: session}), x}
}

// A proxy passes connections on to the broker. The test can cut them.
type proxy struct {
	net.Listener
	broker string
	work   sync.WaitGroup

	mu    sync.Mutex
	down  bool // new connections are closed at once
	conns map[net.Conn]bool
}

func startProxy(t *testing.T, broker string) *proxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &proxy{Listener: l, broker: broker, conns: map[net.Conn]bool{}}
	p.work.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			p.work.Go(func() { p.pass(c) })
		}
	})
	t.Cleanup(func() {
		l.Close()
		p.cut(true)
		p.work.Wait()
	})
	return p
}

// pass copies in both directions until one side closes or the proxy is cut.
func (p *proxy) pass(client net.Conn) {
	defer client.Close()
	server, err := net.Dial("tcp", p.broker)
	if err != nil {
		return
	}
	defer server.Close()
	p.mu.Lock()
	if p.down {
		p.mu.Unlock()
		return
	}
	p.conns[client], p.conns[server] = true, true
	p.mu.Unlock()
	var answers sync.WaitGroup
	answers.Go(func() {
		_, _ = io.Copy(client, server)
		client.Close()
	})
	_, _ = io.Copy(server, client)
	server.Close()
	answers.Wait()
	p.mu.Lock()
	delete(p.conns, client)
	delete(p.conns, server)
	p.mu.Unlock()
}

// cut closes all connections; with down, none succeeds until restore.
func (p *proxy) cut(down bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = down
	for c := range p.conns {
		c.Close()
	}
}

func (p *proxy) restore() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = false
}
