// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/benchmarks/internal/rig"
	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

// An ourMember is a process of "millrace broker --cluster".
type ourMember struct {
	argv            []string
	listen, metrics string
	dir             string
	starts          int
	process         *rig.Process // nil while the broker is not running
}

// startOurCluster starts Millrace's brokers with their defaults, and returns once all serve.
func (b *bench) startOurCluster(ctx context.Context) ([]member, error) {
	free, err := kafkanode.FreeAddrs(3 * clusterSize)
	if err != nil {
		return nil, err
	}
	peers, listen, metrics := free[:clusterSize], free[clusterSize:], free[2*clusterSize:]
	secret := filepath.Join(b.dir, "cluster-secret")
	if err := os.WriteFile(secret, []byte(rand.Text()), 0o600); err != nil {
		return nil, fmt.Errorf("write the cluster's secret: %w", err)
	}
	var members []member
	var launched []*ourMember
	for i := range clusterSize {
		id := strconv.Itoa(i + 1)
		m := &ourMember{listen: listen[i], metrics: metrics[i], dir: filepath.Join(b.dir, "millrace-"+id)}
		m.argv = []string{
			filepath.Join(b.bin, "millrace"), "broker", "--data", m.dir, "--listen", m.listen, "--flush", "os",
			"--cluster", strings.Join(peers, ","), "--cluster-secret-file", secret, "--node-id", id,
		}
		if b.profs != "" {
			m.argv = append(m.argv, "--metrics", m.metrics, "--pprof")
		}
		if err := m.launch(ctx); err != nil {
			killAll(members)
			return nil, err
		}
		members, launched = append(members, m), append(launched, m)
	}
	for _, m := range launched { // no broker serves until all are running
		if err := m.awaitServing(); err != nil {
			killAll(members)
			return nil, err
		}
	}
	return members, nil
}

func (m *ourMember) launch(ctx context.Context) (err error) {
	m.starts++
	m.process, err = rig.Launch(ctx, fmt.Sprintf("%s.%d.log", m.dir, m.starts), m.argv...)
	return err
}

// awaitServing waits until the broker serves. It kills a broker that is not ready in time, which would otherwise wait
// forever for the others.
func (m *ourMember) awaitServing() error {
	p := m.process
	defer time.AfterFunc(clusterTimeout, func() { _ = p.Kill() }).Stop()
	_, err := p.Listening()
	return err
}

func (m *ourMember) addr() string { return m.listen }

func (m *ourMember) pid() (int, error) { return m.process.PID(), nil }

func (m *ourMember) kill() {
	if m.process != nil {
		_ = m.process.Kill()
		_ = m.process.Stop()
		m.process = nil
	}
}

func (m *ourMember) restart(ctx context.Context) error {
	if err := m.launch(ctx); err != nil {
		return err
	}
	return m.awaitServing()
}

// profile records a CPU profile for the duration d and writes it to file. It needs the -profiles flag.
func (m *ourMember) profile(ctx context.Context, d time.Duration, file string) error {
	url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%.0f", m.metrics, d.Seconds())
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return fmt.Errorf("take a profile: %w", err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return fmt.Errorf("take a profile: %w", err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return errors.Join(fmt.Errorf("take a profile: %s: %.200q", resp.Status, body), err)
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, body, 0o644)); err != nil {
		return fmt.Errorf("keep a profile: %w", err)
	}
	return nil
}

// A theirMember is a node of Apache Kafka that is broker and controller.
type theirMember struct{ node *kafkanode.Node }

// deleteSoon makes Kafka remove the loads' files before a node is killed. Otherwise the restart would have to recover
// gigabytes.
const deleteSoon = "log.segment.delete.delay.ms=1000"

// startTheirCluster starts Apache Kafka's nodes as its own script does, and returns once all serve.
func (b *bench) startTheirCluster(ctx context.Context) ([]member, error) {
	dir := filepath.Join(b.dir, "kafka")
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, fmt.Errorf("create a directory: %w", err)
	}
	nodes, err := kafkanode.StartCluster(ctx, kafkanode.Config{Dir: dir, JVM: rig.KafkaJVM, Props: []string{deleteSoon}}, clusterSize)
	if err != nil {
		return nil, err
	}
	var members []member
	for _, n := range nodes {
		members = append(members, theirMember{n})
	}
	return members, nil
}

func (m theirMember) addr() string                  { return m.node.Addr }
func (m theirMember) pid() (int, error)             { return m.node.PID() }
func (m theirMember) kill()                         { m.node.Kill() }
func (m theirMember) restart(context.Context) error { return m.node.Restart() }
