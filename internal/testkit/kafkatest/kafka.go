// SPDX-License-Identifier: Apache-2.0

// Package kafkatest runs a real Apache Kafka for tests, as one KRaft node on the loopback interface. It also runs
// Kafka's command-line tools against any broker. Maven downloads the jars once, as listed in test/conformance/pom.xml.
//
// If Java or Maven is missing, the test is skipped with a message that says what to install; under CI=true it fails.
// Tests that use this package belong to the integration tier or the long tier.
package kafkatest

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

// noRetention postpones retention by a day. Tests write records with timestamps in 1970, which Kafka would otherwise
// delete half a minute after its start.
const noRetention = "log.initial.task.delay.ms=86400000"

// Kafka is one running node. It is not safe for concurrent use.
type Kafka struct {
	Addr  string            // host:port that clients bootstrap from
	Addrs map[string]string // of all listeners, by name

	node *kafkanode.Node
}

// Start runs a node until the test ends. Each of props is a line of server.properties
// ("auto.create.topics.enable=false") and overrides the defaults. If the test fails, the end of the broker's log is
// logged.
func Start(t testing.TB, props ...string) *Kafka {
	t.Helper()
	return StartWith(t, kafkanode.Config{Props: props})
}

// StartWith is like Start, with a full config. It sets cfg.Dir itself.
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

// Kill kills the node like kill -9 and waits until it has exited. Its data is kept. Kill does nothing if the node is
// not running.
func (k *Kafka) Kill() { k.node.Kill() }

// Stop shuts the node down gracefully, or kills it if that takes too long. Its data is kept. Stop does nothing if the
// node is not running.
func (k *Kafka) Stop(t testing.TB) {
	t.Helper()
	switch err := k.node.Stop(); {
	case errors.Is(err, kafkanode.ErrKilled):
		t.Logf("Apache Kafka: %v", err)
	case err != nil:
		t.Fatal(err)
	}
}

// Restart starts the node with its old data and address. It first stops a running node.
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
