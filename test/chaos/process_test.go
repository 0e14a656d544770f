// SPDX-License-Identifier: Apache-2.0

//go:build linux

package chaos

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A node is the place of one broker: its addresses, its disk, and the process that runs there.
type node struct {
	c          *cluster
	id         int32
	host       *host
	addr, peer string // for clients, and for other brokers
	disk       string
	binary     string
	peers      string      // the value of --cluster; empty for a single broker
	client     *kgo.Client // has this broker as its only seed

	process *os.Process
	ended   chan struct{}
	exit    error       // set before ended is closed
	mayEnd  atomic.Bool // the end of the process is no failure
	full    bool
}

func (n *node) String() string { return fmt.Sprintf("broker %d", n.id) }

func (n *node) data() string { return filepath.Join(n.disk, "data") }

func (n *node) rack() string { return fmt.Sprintf("rack%d", n.id) }

func (n *node) running() bool {
	select {
	case <-n.ended:
		return false
	default:
		return n.process != nil
	}
}

// start starts the broker unless it runs. It does not wait until the broker serves.
func (n *node) start() {
	if n.running() {
		return
	}
	t := n.c.t
	args := []string{
		"broker", "--data", n.data(), "--listen", n.addr, "--node-id", strconv.Itoa(int(n.id)), "--auto-create=false",
		"--segment-bytes", "65536", "--set", "log.cleaner.backoff.ms=500", "--set", "log.segment.delete.delay.ms=1000",
		"--set", "offsets.topic.num.partitions=3", "--set", "transaction.state.log.num.partitions=3",
	}
	if n.peers != "" {
		args = append(args, "--cluster", n.peers, "--cluster-addr", n.peer, "--rack", n.rack())
	}
	log, err := os.OpenFile(filepath.Join(n.c.dir, fmt.Sprintf("broker%d.log", n.id)), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	must(t, err)
	defer log.Close()
	cmd := exec.Command(n.binary, args...)
	cmd.Env = append(os.Environ(), "MILLRACE_CLUSTER_SECRET=the secret of this test")
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, n.host.do(cmd.Start))
	ended := make(chan struct{})
	n.process, n.ended = cmd.Process, ended
	n.mayEnd.Store(n.full) // a broker may refuse to start on a full disk
	go func() {
		defer close(ended)
		if n.exit = cmd.Wait(); !n.mayEnd.Load() {
			t.Errorf("%s %v has ended by itself: %v", clock(), n, n.exit)
		}
	}()
}

func (n *node) signal(s syscall.Signal) {
	if n.process == nil {
		return
	}
	if s != syscall.SIGSTOP && s != syscall.SIGCONT {
		n.mayEnd.Store(true)
	}
	if err := n.process.Signal(s); !errors.Is(err, os.ErrProcessDone) {
		must(n.c.t, err)
	}
}

// wait returns the result of the process once it has ended.
func (n *node) wait() error {
	select {
	case <-n.ended:
	case <-time.After(patience):
		n.c.t.Fatalf("%v does not end", n)
	}
	return n.exit
}

// kill ends processes by SIGKILL, all at once.
func kill(nodes ...*node) {
	for _, n := range nodes {
		n.signal(syscall.SIGKILL)
	}
	for _, n := range nodes {
		if n.process != nil {
			<-n.ended
		}
	}
}

// stop ends the process by SIGTERM, which must succeed.
func (n *node) stop() {
	n.signal(syscall.SIGTERM)
	if err := n.wait(); err != nil {
		n.c.t.Errorf("%v after SIGTERM: %v", n, err)
	}
}

// mountDisk gives the node a small file system of its own.
func (n *node) mountDisk(bytes int64) {
	must(n.c.t, syscall.Mount("tmpfs", n.disk, "tmpfs", 0, fmt.Sprintf("size=%d", bytes)))
}

func (n *node) filler() string { return filepath.Join(n.disk, "filler") }

// fillDisk takes all space that is left on the disk of mountDisk.
func (n *node) fillDisk() {
	n.full = true
	f, err := os.OpenFile(n.filler(), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	must(n.c.t, err)
	defer f.Close()
	for zeros := make([]byte, 1<<20); err == nil; {
		_, err = f.Write(zeros)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		n.c.t.Fatal(err)
	}
}

func (n *node) freeDisk() {
	n.full = false
	must(n.c.t, os.RemoveAll(n.filler()))
}
