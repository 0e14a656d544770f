// SPDX-License-Identifier: Apache-2.0

package kafkatest

import (
	"context"
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

// sharedVariable has the address of the node that [Share] runs.
const sharedVariable = "MILLRACE_TEST_KAFKA"

var shared struct {
	sync.Mutex
	node *kafkanode.Node
}

// Shared returns a node that tests share, and cannot stop. They keep apart by the names of topics, groups and transactions.
// Under [Share] the tests of all packages have the same node. Otherwise the first test of a process starts one, which ends with the
// process, whatever ends that.
func Shared(t testing.TB) *Kafka {
	t.Helper()
	classpath(t)
	if addr := os.Getenv(sharedVariable); addr != "" {
		return &Kafka{Addr: addr}
	}
	shared.Lock()
	defer shared.Unlock()
	if shared.node == nil {
		node, err := startShared(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		shared.node = node
	}
	return &Kafka{Addr: shared.node.Addr}
}

// Share runs a command, and for that time a node for all of its tests. Where Apache Kafka can't be had, the tests report it.
func Share(ctx context.Context, cmd *exec.Cmd) error {
	if _, err := kafkanode.Classpath(); err != nil {
		return cmd.Run()
	}
	node, err := startShared(ctx)
	if err != nil {
		return err
	}
	defer node.Kill()
	cmd.Env = append(cmd.Environ(), sharedVariable+"="+node.Addr)
	return cmd.Run()
}

func startShared(ctx context.Context) (*kafkanode.Node, error) {
	dir, err := os.MkdirTemp("", "kafkatest-")
	if err != nil {
		return nil, err
	}
	return kafkanode.Start(ctx, kafkanode.Config{Dir: dir, Remove: true, Props: []string{noRetention}})
}
