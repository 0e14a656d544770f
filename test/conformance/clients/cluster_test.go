// SPDX-License-Identifier: Apache-2.0

package clients_test

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

// cluster is several broker processes that end with the test. Their ids count from 1, and each is in the rack named
// after its id. Its methods are for one goroutine at a time.
type cluster struct {
	t       *testing.T
	dir     string
	addrs   []string              // for clients, by id-1
	peers   []string              // for brokers, by id-1
	line    func(id int) []string // the command of a broker
	stopped int                   // a broker's exit code after SIGTERM
	login   []kgo.Opt             // for the question whether a broker serves
	running map[int]*kept
}

// kept is a program that runs under the keeper.
type kept struct {
	cmd  *exec.Cmd
	hold io.WriteCloser
}

// keep starts a program under the keeper.
func keep(line []string, stdout, stderr io.Writer, env ...string) (*kept, error) {
	cmd := exec.Command("sh", append([]string{"-c", keeper, "keeper"}, line...)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), env...), stdout, stderr
	hold, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	return &kept{cmd, hold}, cmd.Start()
}

// end sends a signal to the program and returns its exit code.
func (k *kept) end(signal string) int {
	_, _ = fmt.Fprintln(k.hold, signal)
	_ = k.cmd.Wait()
	return k.cmd.ProcessState.ExitCode()
}

// Exit codes of the keeper after a signal has ended its program.
const (
	killed     = 128 + 9
	terminated = 128 + 15
)

func needLong(t *testing.T) {
	t.Helper()
	testkit.OnlyLong(t)
}

// onBothClusters runs a test on three brokers of Millrace, and then on three of Apache Kafka, which shows that
// the test expects the right things. Neither moves leaders back by itself.
func onBothClusters(t *testing.T, test func(t *testing.T, c *cluster)) {
	needLong(t)
	t.Run(bundled, func(t *testing.T) {
		test(t, startCluster(t, buildBundled(t), 3, func(int) []string { return []string{"--set", "auto.leader.rebalance.enable=false"} }))
	})
	if *withKafka {
		t.Run(apache, func(t *testing.T) { test(t, startKafkaCluster(t, 3)) })
	}
}

func newCluster(t *testing.T, n int) (c *cluster, ids []int) {
	t.Helper()
	free, err := kafkanode.FreeAddrs(2 * n)
	if err != nil {
		t.Fatal(err)
	}
	c = &cluster{t: t, dir: t.TempDir(), addrs: free[:n], peers: free[n:], running: map[int]*kept{}}
	for i := range n {
		ids = append(ids, i+1)
	}
	t.Cleanup(func() {
		for _, id := range ids {
			c.kill(id)
		}
		for _, id := range ids {
			if text, err := os.ReadFile(c.path(id, ".log")); t.Failed() && err == nil {
				t.Logf("end of the log of broker %d:\n%s", id, text[max(0, len(text)-6000):])
			}
		}
	})
	return c, ids
}

// startCluster runs n brokers of Millrace, and returns when all serve.
func startCluster(t *testing.T, exe string, n int, flags func(id int) []string, login ...kgo.Opt) *cluster {
	t.Helper()
	c, ids := newCluster(t, n)
	c.login = login
	c.line = func(id int) []string {
		return append([]string{
			exe, "broker", "--data", c.path(id, ""), "--node-id", strconv.Itoa(id), "--rack", strconv.Itoa(id),
			"--cluster", strings.Join(c.peers, ","), "--listen", c.addrs[id-1], "--auto-create=false",
		}, flags(id)...)
	}
	c.must(c.start(ids...))
	return c
}

// startKafkaCluster runs n nodes of Apache Kafka, each broker and controller, with Millrace's defaults for replication.
func startKafkaCluster(t *testing.T, n int) *cluster {
	t.Helper()
	c, ids := newCluster(t, n)
	java := javaLine(t)
	var voters []string
	for _, id := range ids {
		voters = append(voters, fmt.Sprintf("%d@%s", id, c.peers[id-1]))
	}
	for _, id := range ids {
		config := fmt.Sprintf(`process.roles=broker,controller
node.id=%[1]d
broker.rack=%[1]d
controller.quorum.voters=%[2]s
listeners=PLAINTEXT://%[3]s,CONTROLLER://%[4]s
advertised.listeners=PLAINTEXT://%[3]s
controller.listener.names=CONTROLLER
log.dirs=%[5]s
auto.create.topics.enable=false
auto.leader.rebalance.enable=false
default.replication.factor=3
min.insync.replicas=2
offsets.topic.num.partitions=4
transaction.state.log.num.partitions=4
group.initial.rebalance.delay.ms=0
replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector
`, id, strings.Join(voters, ","), c.addrs[id-1], c.peers[id-1], c.path(id, ""))
		c.must(os.WriteFile(c.path(id, ".properties"), []byte(config), 0o644))
		format := java("kafka.tools.StorageTool", "format", "-t", "TWlsbHJhY2UncyB0ZXN0cw", "-c", c.path(id, ".properties"))
		c.must(command(t.Context(), c.dir, format[0], format[1:]...))
	}
	c.line, c.stopped = func(id int) []string { return java("kafka.Kafka", c.path(id, ".properties")) }, terminated
	c.must(c.start(ids...))
	return c
}

// javaLine returns a function that makes the command for a class of Apache Kafka.
func javaLine(t *testing.T) func(class string, args ...string) []string {
	t.Helper()
	cp, err := kafkanode.Classpath()
	if err != nil {
		t.Skip(err)
	}
	logging := filepath.Join(t.TempDir(), "log4j2.yaml")
	if err := kafkanode.WriteLogging(logging); err != nil {
		t.Fatal(err)
	}
	return func(class string, args ...string) []string {
		return slices.Concat([]string{"java"}, kafkanode.CommandLine(kafkanode.ShortLife, logging, cp, class), args)
	}
}

// path returns the name of a broker's data directory, or with a suffix that of a file beside it.
func (c *cluster) path(id int, suffix string) string {
	return filepath.Join(c.dir, strconv.Itoa(id)+suffix)
}

// seeds returns the addresses of all brokers, separated by commas.
func (c *cluster) seeds() string { return strings.Join(c.addrs, ",") }

// start runs those of the brokers that are not running, on the data that they had, and returns when they serve.
func (c *cluster) start(ids ...int) error {
	for _, id := range ids {
		if c.running[id] != nil {
			continue
		}
		log, err := os.OpenFile(c.path(id, ".log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
		if err != nil {
			return err
		}
		process, err := keep(c.line(id), log, log, "MILLRACE_CLUSTER_SECRET=the secret of a test")
		if err := errors.Join(err, log.Close()); err != nil {
			return err
		}
		c.running[id] = process
	}
	for _, id := range ids {
		if err := c.awaitServing(id); err != nil {
			return err
		}
	}
	return nil
}

// awaitServing waits until a broker lists all running ones in its metadata.
func (c *cluster) awaitServing(id int) error {
	cl, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(c.addrs[id-1])}, c.login...)...)
	if err != nil {
		return err
	}
	defer cl.Close()
	return until(c.t.Context(), fmt.Sprintf("broker %d", id), func() bool {
		answer, err := kmsg.NewPtrMetadataRequest().RequestWith(c.t.Context(), cl.SeedBrokers()[0])
		return err == nil && len(answer.Brokers) == len(c.running)
	})
}

// stop ends a broker with SIGTERM.
func (c *cluster) stop(id int) { c.end(id, "-TERM", c.stopped) }

// kill ends a broker with SIGKILL.
func (c *cluster) kill(id int) { c.end(id, "-KILL", killed) }

func (c *cluster) end(id int, signal string, want int) {
	if process := c.running[id]; process != nil {
		delete(c.running, id)
		if got := process.end(signal); got != want {
			c.t.Errorf("exit code of broker %d after kill %s = %d, want %d", id, signal, got, want)
		}
	}
}

// must ends the test if err is not nil.
func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// client returns a client that lasts until the test ends.
func (c *cluster) client(opts ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(c.addrs...), kgo.MetadataMinAge(50*time.Millisecond))...)
	c.must(err)
	c.t.Cleanup(cl.Close)
	return cl
}

// await ends the test unless ok holds in good time.
func (c *cluster) await(what string, ok func() bool) {
	c.t.Helper()
	c.must(until(c.t.Context(), what, ok))
}

// awaitInSync waits until all replicas of all partitions are in sync.
func (c *cluster) awaitInSync(admin *kadm.Client) {
	c.t.Helper()
	c.await("all replicas in sync", func() bool {
		topics, err := admin.ListTopicsWithInternal(c.t.Context())
		ok := err == nil
		topics.EachPartition(func(p kadm.PartitionDetail) { ok = ok && len(p.ISR) == len(p.Replicas) })
		return ok
	})
}
