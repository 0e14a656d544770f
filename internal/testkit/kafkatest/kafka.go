// SPDX-License-Identifier: Apache-2.0

// Package kafkatest runs a real Apache Kafka for tests: one KRaft node on the
// loopback interface, out of the jars that test/conformance/pom.xml names, and the
// official command-line tools against any broker. Maven brings the jars into
// the cache folder once. Where Java or Maven is missing a test is skipped, with
// a line that says what to install; under CI=true it fails. A test that uses
// this package is of the integration tier, or of the long one.
package kafkatest

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

// noRetention keeps the records of 1970 that tests write, which would go half a minute after the start.
const noRetention = "log.initial.task.delay.ms=86400000"

// Kafka is one running node. Its methods are for one goroutine at a time.
type Kafka struct {
	Addr  string            // host:port that clients bootstrap from
	Addrs map[string]string // of all listeners, by name

	node *kafkanode.Node
}

// Start runs a node until the test ends. Each of props is a line of
// server.properties ("auto.create.topics.enable=false") and wins over ours. If
// the test has failed, the end of the broker's log is logged.
func Start(t testing.TB, props ...string) *Kafka {
	t.Helper()
	return StartWith(t, kafkanode.Config{Props: props})
}

// StartWith is Start with more that can be said; Dir is set by it.
func StartWith(t testing.TB, cfg kafkanode.Config) *Kafka {
	t.Helper()
	classpath(t)
	cfg.Dir = t.TempDir()
	k := start(t, cfg)
	t.Cleanup(func() {
		k.Stop(t)
		if t.Failed() {
			t.Logf("end of Apache Kafka's log:\n%s", k.node.Tail())
		}
	})
	return k
}

func start(t testing.TB, cfg kafkanode.Config) *Kafka {
	t.Helper()
	cfg.Props = append([]string{noRetention}, cfg.Props...)
	node, err := kafkanode.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	return &Kafka{Addr: node.Addr, Addrs: node.Addrs, node: node}
}

// Kill ends the node as kill -9 would and returns when it is gone. Its data
// stay. It does nothing if the node does not run.
func (k *Kafka) Kill() { k.node.Kill() }

// Stop ends the node in good order, or kills it if that takes too long. Its
// data stay. It does nothing if the node does not run.
func (k *Kafka) Stop(t testing.TB) {
	t.Helper()
	switch err := k.node.Stop(); {
	case errors.Is(err, kafkanode.ErrKilled):
		t.Logf("Apache Kafka: %v", err)
	case err != nil:
		t.Fatal(err)
	}
}

// Restart starts the node on the data that it had, at the same address; a node
// that runs is stopped first.
func (k *Kafka) Restart(t testing.TB) {
	t.Helper()
	if err := k.node.Restart(); err != nil {
		t.Fatal(err)
	}
}

// Fence ends the session of a killed node before its Restart: see [kafkanode.Node.Fence].
func (k *Kafka) Fence(t testing.TB) {
	t.Helper()
	if err := k.node.Fence(); err != nil {
		t.Fatal(err)
	}
}
