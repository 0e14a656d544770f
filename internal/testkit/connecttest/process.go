// SPDX-License-Identifier: Apache-2.0

package connecttest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/connect"
)

// A Process is a program that a test can kill and restart. It is killed when the test ends; if the test failed, the end
// of its output is logged. Call its methods only from the test's goroutine.
type Process struct {
	t       testing.TB
	command func() *exec.Cmd
	ready   func() error
	log     *os.File
	running *exec.Cmd     // nil after Kill
	ended   chan struct{} // closed when the running program has exited
}

// Server starts a program, and waits until the function ready returns no error. If ready is nil, Server does not wait.
func Server(t testing.TB, command func() *exec.Cmd, ready func() error) *Process {
	t.Helper()
	if testing.Short() {
		t.Skip("starts processes")
	}
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	must(t, err)
	p := &Process{t: t, command: command, ready: ready, log: log}
	t.Cleanup(func() {
		p.Kill()
		if text := p.Log(); t.Failed() {
			t.Logf("output of %s:\n%s", filepath.Base(command().Path), text[max(len(text)-6000, 0):])
		}
		must(t, log.Close())
	})
	p.Start()
	return p
}

// Start starts the program unless it is running, and waits until it is ready. A program that exits before it is ready
// is started again, because the ports and locks of a killed process may not be free immediately.
func (p *Process) Start() {
	p.t.Helper()
	tries := 0
	Await(p.t, "the start of a process", func() error {
		select {
		case <-p.ended:
			p.Kill()
		default:
		}
		if p.running == nil {
			if tries++; tries > 20 {
				p.t.Fatalf("%s ends at once", p.command().Path)
			}
			p.launch()
		}
		if p.ready == nil {
			return nil
		}
		return p.ready()
	})
}

func (p *Process) launch() {
	p.t.Helper()
	cmd, ended := p.command(), make(chan struct{})
	cmd.Stdout, cmd.Stderr = p.log, p.log
	isolate(cmd)
	must(p.t, cmd.Start())
	p.running, p.ended = cmd, ended
	go func() {
		defer close(ended)
		_ = cmd.Wait() // it ends by being killed
	}()
}

// Kill kills the program and its children, like kill -9.
func (p *Process) Kill() {
	if p.running != nil {
		killAll(p.running.Process)
		<-p.ended
		p.running = nil
	}
}

// fork kills the program, copies its directory and restarts it. The returned function kills the program again and
// replaces the directory with the copy.
func (p *Process) fork(dir string) (replace func()) {
	p.t.Helper()
	p.Kill()
	must(p.t, exec.Command("cp", "-a", dir, dir+".copy").Run()) // -a keeps the owner
	p.Start()
	return func() {
		p.t.Helper()
		p.Kill()
		must(p.t, os.RemoveAll(dir))
		must(p.t, os.Rename(dir+".copy", dir))
	}
}

// Signal sends a signal to the program.
func (p *Process) Signal(s os.Signal) {
	p.t.Helper()
	must(p.t, p.running.Process.Signal(s))
}

// Log returns everything that the program has printed.
func (p *Process) Log() string {
	text, _ := os.ReadFile(p.log.Name()) // the file exists until the test ends
	return string(text)
}

// workerVariable is the environment variable that makes the test binary run as a worker. It holds the worker's config.
const workerVariable = "CONNECTTEST_WORKER"

type workerConfig struct {
	Broker, ID string
	Connectors map[string]map[string]string
}

// Worker starts the test's binary as a worker with fixed connectors. TestMain must call [Main].
func Worker(t testing.TB, broker string, connectors map[string]map[string]string) *Process {
	t.Helper()
	return NamedWorker(t, broker, "", connectors)
}

// NamedWorker is like [Worker], for one of several workers that share the connectors.
func NamedWorker(t testing.TB, broker, id string, connectors map[string]map[string]string) *Process {
	t.Helper()
	config, err := json.Marshal(workerConfig{broker, id, connectors})
	must(t, err)
	self, err := os.Executable()
	must(t, err)
	return Server(t, func() *exec.Cmd {
		cmd := exec.Command(self)
		cmd.Env = append(os.Environ(), workerVariable+"="+string(config))
		_, err := cmd.StdinPipe() // the worker exits when this pipe closes with the test process
		must(t, err)
		return cmd
	}, nil)
}

// Main runs the tests. In a process that [Worker] has started, it runs a worker with these plugins instead. It does not
// return.
func Main(m *testing.M, plugins connect.Plugins) {
	text := os.Getenv(workerVariable)
	if text == "" {
		os.Exit(m.Run())
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
	}()
	fmt.Fprintln(os.Stderr, work(text, plugins))
	os.Exit(1)
}

func work(config string, plugins connect.Plugins) error {
	var c workerConfig
	if err := json.Unmarshal([]byte(config), &c); err != nil {
		return err
	}
	w, err := connect.Start(context.Background(), connect.Config{Brokers: []string{c.Broker}, ID: c.ID, Plugins: plugins, Connectors: c.Connectors})
	if err != nil {
		return err
	}
	<-w.Done()
	return w.Close()
}
