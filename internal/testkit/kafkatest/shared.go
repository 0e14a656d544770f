// SPDX-License-Identifier: Apache-2.0

package kafkatest

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

// sharedVariable is the environment variable with the address of the node that [Share] runs.
const sharedVariable = "MILLRACE_TEST_KAFKA"

// releaseVariable is the environment variable that selects a release before 4.0 for the shared node. Lines of
// server.properties may follow, separated by spaces: "3.9.1 inter.broker.protocol.version=2.7".
const releaseVariable = "MILLRACE_KAFKA"

// A sharedNode is a running node of any release.
type sharedNode struct {
	Addr string
	Kill func()
}

var shared struct {
	sync.Mutex
	node *sharedNode
}

// Shared returns a node that tests share and cannot stop. Each test must use its own topic names, group ids and
// transactional ids. Under [Share] the tests of all packages use the same node. Otherwise the first test of a process
// starts a node, which exits with the process.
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

// Share runs a command, together with one node for all of its tests. If Apache Kafka is unavailable it runs the command
// anyway, and the tests report the problem.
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

func startShared(ctx context.Context) (*sharedNode, error) {
	if words := strings.Fields(os.Getenv(releaseVariable)); len(words) > 0 {
		// These releases do not support the noRetention setting.
		older, err := kafkanode.StartOlder(words[0], append([]string{"log.retention.ms=-1"}, words[1:]...)...)
		if err != nil {
			return nil, err
		}
		return &sharedNode{older.Addr, older.Kill}, nil
	}
	dir, err := os.MkdirTemp("", "kafkatest-")
	if err != nil {
		return nil, err
	}
	node, err := kafkanode.Start(ctx, kafkanode.Config{Dir: dir, Remove: true, Props: []string{noRetention}})
	if err != nil {
		return nil, err
	}
	return &sharedNode{node.Addr, node.Kill}, nil
}
