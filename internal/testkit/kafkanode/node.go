// SPDX-License-Identifier: Apache-2.0

// Package kafkanode runs a real Apache Kafka on the loopback interface, as one KRaft node or a cluster, for tests
// (package internal/testkit/kafkatest) and benchmarks. Maven downloads the jars into the cache directory once.
package kafkanode

import (
	"bytes"
	"context"
	"crypto/rand"
	_ "embed"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	startTimeout = 2 * time.Minute  // a start takes 10 s on two busy cores
	stopTimeout  = 20 * time.Second // then it is killed
	pollEvery    = 50 * time.Millisecond
)

var (
	//go:embed log4j2.yaml
	log4j2 []byte
	//go:embed supervise.sh
	supervise string
)

// ErrKilled is returned by Stop for a node that did not stop in time.
var ErrKilled = errors.New("it did not stop and was killed")

// Config configures a node.
type Config struct {
	// Dir is an empty directory for the data, configuration and log.
	Dir string
	// Format holds additional arguments for Kafka's storage tool.
	Format []string
	// Props are lines of server.properties ("auto.create.topics.enable=false"). They override this package's defaults.
	Props []string
	// Listeners are opened besides PLAINTEXT. Each is named after its protocol ("SASL_SSL").
	Listeners []string
	// JVM holds the JVM options. Default: ShortLife.
	JVM []string
	// Remove removes Dir when the node ends.
	Remove bool
}

// ShortLife holds JVM options for a short-lived process on a small machine.
var ShortLife = []string{"-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto"}

// Node is one running node. It is not safe for concurrent use.
type Node struct {
	Addr  string            // host:port that clients bootstrap from
	Addrs map[string]string // of all listeners, by name

	cfg        Config
	cp, class  string
	id         int
	controller string    // host:port
	cmd        *exec.Cmd // nil while the node is not running
	hold       io.WriteCloser
}

// Start formats a node's storage, starts the node and returns once it serves. The node runs until Stop or Kill, or
// until this process exits for any reason.
func Start(ctx context.Context, cfg Config) (*Node, error) {
	n, err := newNode(cfg, 1)
	if err != nil {
		return nil, err
	}
	if err := n.configure(); err != nil {
		return nil, err
	}
	if err := n.format(ctx, newClusterID()); err != nil {
		return nil, err
	}
	return n, n.launch()
}

func newNode(cfg Config, id int) (*Node, error) {
	cp, err := Classpath()
	if err != nil {
		return nil, err
	}
	if cfg.JVM == nil {
		cfg.JVM = ShortLife
	}
	n := &Node{cfg: cfg, cp: cp, class: "kafka.Kafka", id: id}
	if err := WriteLogging(n.path("log4j2.yaml")); err != nil {
		return nil, err
	}
	return n, nil
}

func newClusterID() string {
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails
	id[0] &= 0x7f           // an id that begins with "-" would be taken for a flag
	return base64.RawURLEncoding.EncodeToString(id[:])
}

// format runs Kafka's storage tool on the node's directory.
func (n *Node) format(ctx context.Context, clusterID string) error {
	args := append(CommandLine(ShortLife, n.path("log4j2.yaml"), n.cp, "kafka.tools.StorageTool"),
		"format", "-t", clusterID, "-c", n.path("server.properties"))
	args = append(args, n.cfg.Format...)
	if out, err := exec.CommandContext(ctx, "java", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("format Apache Kafka's storage: %w\n%s", err, out)
	}
	return nil
}

// WriteLogging writes the logging configuration file to pass to CommandLine.
func WriteLogging(file string) error {
	if err := os.WriteFile(file, log4j2, 0o644); err != nil {
		return fmt.Errorf("write the logging configuration: %w", err)
	}
	return nil
}

// CommandLine returns the arguments for java to run a class.
func CommandLine(jvm []string, logging, classpath, class string) []string {
	return append(slices.Clone(jvm),
		"-Djava.awt.headless=true", "-Dlog4j2.configurationFile="+logging, "-cp", classpath, class)
}

func (n *Node) path(name string) string { return filepath.Join(n.cfg.Dir, name) }

// configure writes the server.properties of a single node.
func (n *Node) configure() error { return configure([]*Node{n}) }

// configure writes the server.properties of the nodes of one cluster, with ports that are free now.
func configure(nodes []*Node) error {
	names := append([]string{"PLAINTEXT"}, nodes[0].cfg.Listeners...)
	free, err := FreeAddrs(len(nodes) * (len(names) + 1))
	if err != nil {
		return err
	}
	var voters []string
	for i, n := range nodes {
		addrs := free[i*(len(names)+1):]
		n.Addr, n.controller, n.Addrs = addrs[0], addrs[len(names)], map[string]string{}
		for j, name := range names {
			n.Addrs[name] = addrs[j]
		}
		voters = append(voters, fmt.Sprintf("%d@%s", n.id, n.controller))
	}
	for _, n := range nodes {
		if err := n.writeProperties(names, voters); err != nil {
			return err
		}
	}
	return nil
}

// writeProperties writes server.properties. Internal topics get up to 3 replicas, and a min ISR of up to 2.
func (n *Node) writeProperties(names, voters []string) error {
	var listeners, protocols []string
	for _, name := range names {
		listeners, protocols = append(listeners, name+"://"+n.Addrs[name]), append(protocols, name+":"+name)
	}
	replicas, inSync := strconv.Itoa(min(len(voters), 3)), strconv.Itoa(min(len(voters), 2))
	lines := append([]string{
		"process.roles=broker,controller",
		"node.id=" + strconv.Itoa(n.id),
		"controller.quorum.voters=" + strings.Join(voters, ","),
		"listeners=" + strings.Join(listeners, ",") + ",CONTROLLER://" + n.controller,
		"advertised.listeners=" + strings.Join(listeners, ","),
		"controller.listener.names=CONTROLLER",
		"listener.security.protocol.map=" + strings.Join(protocols, ",") + ",CONTROLLER:PLAINTEXT",
		"inter.broker.listener.name=PLAINTEXT",
		"log.dirs=" + n.path("logs"),
		"offsets.topic.replication.factor=" + replicas,
		"offsets.topic.num.partitions=4",
		"transaction.state.log.replication.factor=" + replicas,
		"transaction.state.log.min.isr=" + inSync,
		"transaction.state.log.num.partitions=4",
		"share.coordinator.state.topic.replication.factor=" + replicas,
		"share.coordinator.state.topic.min.isr=" + inSync,
		"group.initial.rebalance.delay.ms=0",
	}, n.cfg.Props...)
	text := strings.Join(lines, "\n") + "\n"
	if err := os.WriteFile(n.path("server.properties"), []byte(text), 0o644); err != nil {
		return fmt.Errorf("write server.properties: %w", err)
	}
	return nil
}

// FreeAddrs returns n loopback addresses that nothing is listening on. Another process may take them first; [Start]
// then retries with new ones.
func FreeAddrs(n int) ([]string, error) {
	addrs := make([]string, n)
	for i := range addrs {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, fmt.Errorf("find a free port: %w", err)
		}
		defer func() { _ = l.Close() }() // held until all are found, so that they differ
		addrs[i] = l.Addr().String()
	}
	return addrs, nil
}

// launch starts the node and returns once it serves.
func (n *Node) launch() error {
	for try := 1; ; try++ {
		err := n.start()
		if err == nil {
			return nil
		}
		n.Kill()
		if try < 3 && bytes.Contains(n.Tail(), []byte("Address already in use")) {
			if err := n.configure(); err != nil {
				return err
			}
			continue
		}
		return fmt.Errorf("start Apache Kafka: %w\n%s", err, n.Tail())
	}
}

// start starts the process and waits until its log says that it serves.
func (n *Node) start() error { return n.run("Kafka Server started") }

// run starts the process with some properties overridden, and waits for the given text to appear in its log.
func (n *Node) run(until string, props ...string) error {
	log, err := os.Create(n.path("server.log"))
	if err != nil {
		return fmt.Errorf("make the log: %w", err)
	}
	defer log.Close()
	jvm := append(slices.Clone(n.cfg.JVM), "-Dkafka.loglevel=INFO")
	args := append([]string{"-c", supervise, "kafkanode", "java"}, CommandLine(jvm, n.path("log4j2.yaml"), n.cp, n.class)...)
	args = append(args, n.path("server.properties"))
	for _, p := range props {
		args = append(args, "--override", p)
	}
	cmd := exec.Command("sh", args...)
	if n.cfg.Remove {
		cmd.Env = append(os.Environ(), "KAFKANODE_REMOVE="+n.cfg.Dir)
	}
	cmd.Stdout, cmd.Stderr = log, log // a file, so that no copying goroutine can be left behind
	hold, err := cmd.StdinPipe()
	if err != nil {
		return fmt.Errorf("make a pipe: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("run: %w", err)
	}
	n.cmd, n.hold = cmd, hold
	poll := time.NewTicker(pollEvery)
	defer poll.Stop()
	for deadline := time.Now().Add(startTimeout); time.Now().Before(deadline); <-poll.C {
		text, err := os.ReadFile(n.path("server.log"))
		switch {
		case err != nil:
			return fmt.Errorf("read the log: %w", err)
		case bytes.Contains(text, []byte(until)):
			return nil
		case bytes.Contains(text, []byte("kafkanode: broker ended")):
			return errors.New("it ended at once")
		}
	}
	return fmt.Errorf("it does not serve after %v", startTimeout)
}

// PID returns the process id of the node's JVM.
func (n *Node) PID() (int, error) {
	text, err := os.ReadFile(n.path("server.log"))
	if err != nil {
		return 0, fmt.Errorf("find the node's process: %w", err)
	}
	_, rest, _ := strings.Cut(string(text), "kafkanode: broker is process ")
	pid, err := strconv.Atoi(firstLine([]byte(rest)))
	if err != nil {
		return 0, fmt.Errorf("find the node's process: %w", err)
	}
	return pid, nil
}

// Kill kills the node like kill -9 and waits until it has exited. Its data is kept. Kill does nothing if the node is
// not running.
func (n *Node) Kill() {
	if n.cmd == nil {
		return
	}
	_ = n.hold.Close()
	_ = n.cmd.Wait()
	n.cmd = nil
}

// Stop shuts the node down gracefully. If that takes too long, it kills the node and returns ErrKilled. The data is
// kept. Stop does nothing if the node is not running.
func (n *Node) Stop() error {
	if n.cmd == nil {
		return nil
	}
	// The same pipe carries both requests: "stop" stops the node, and closing the pipe kills it.
	late := time.AfterFunc(stopTimeout, func() { _ = n.hold.Close() })
	_, _ = io.WriteString(n.hold, "stop\n")
	_ = n.cmd.Wait()
	n.cmd = nil
	if !late.Stop() {
		return ErrKilled
	}
	return nil
}

// Restart starts the node with its old data and address. It first stops a running node.
func (n *Node) Restart() error {
	if err := n.Stop(); err != nil && !errors.Is(err, ErrKilled) {
		return err
	}
	if err := n.start(); err != nil {
		n.Kill()
		return fmt.Errorf("restart Apache Kafka: %w\n%s", err, n.Tail())
	}
	return nil
}

// Fence starts a killed node as a controller only, and waits until the controller has fenced the node's broker. Call it
// before Restart. Otherwise the restarted broker still leads its partitions until its old session expires. It then
// skips the transaction markers that it has yet to write (KAFKA-20734), and committed transactions hang forever.
func (n *Node) Fence() error {
	listener := "CONTROLLER://" + n.controller
	err := n.run("handleBrokerFenced", "process.roles=controller", "listeners="+listener, "advertised.listeners="+listener,
		"broker.session.timeout.ms=500", "broker.heartbeat.interval.ms=100")
	if err != nil {
		n.Kill()
		return fmt.Errorf("fence Apache Kafka's broker: %w\n%s", err, n.Tail())
	}
	return n.Stop()
}

// Tail returns the end of the node's log.
func (n *Node) Tail() []byte {
	text, _ := os.ReadFile(n.path("server.log"))
	return text[max(0, len(text)-4000):]
}

func firstLine(text []byte) string {
	line, _, _ := bytes.Cut(text, []byte("\n"))
	return string(line)
}
