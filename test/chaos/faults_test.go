// SPDX-License-Identifier: Apache-2.0

//go:build linux

package chaos

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// A fault hits a broker, or its link to another one, and returns what it has done and how that is undone.
type fault func(c *cluster, n, other *node) (what string, undo func())

func killOne(_ *cluster, n, _ *node) (string, func()) {
	kill(n)
	return fmt.Sprint("kill -9 of ", n), n.start
}

func killAll(c *cluster, _, _ *node) (string, func()) {
	kill(c.nodes...)
	return "kill -9 of all brokers", c.startAll
}

func pause(_ *cluster, n, _ *node) (string, func()) {
	n.signal(syscall.SIGSTOP)
	return fmt.Sprint("pause of ", n), func() { n.signal(syscall.SIGCONT) }
}

// terminate lets the next faults meet a broker that is handing its partitions over.
func terminate(_ *cluster, n, _ *node) (string, func()) {
	process := n.process
	n.signal(syscall.SIGTERM)
	return fmt.Sprint("SIGTERM to ", n), func() {
		if n.process == process {
			n.signal(syscall.SIGCONT)
			_ = n.wait() // an error is right if its disk is full
		}
		n.start()
	}
}

// takeReplicas reassigns the topics to the other brokers, and back. Either request may fail for the other faults.
func takeReplicas(c *cluster, n, other *node) (string, func()) {
	moveTo := func(nodes []*node) {
		var moves kadm.AlterPartitionAssignmentsReq
		for _, topic := range topics {
			for i := range partitions {
				var ids []int32
				for j := range nodes {
					ids = append(ids, nodes[(i+j)%len(nodes)].id)
				}
				moves.Assign(topic, int32(i), ids)
			}
		}
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
		defer cancel()
		_, _ = kadm.NewClient(other.client).AlterPartitionAssignments(ctx, moves)
	}
	moveTo(c.others(n))
	return fmt.Sprint("reassignment away from ", n), func() { moveTo(c.nodes) }
}

func fullDisk(_ *cluster, n, _ *node) (string, func()) {
	n.fillDisk()
	return fmt.Sprint("full disk of ", n), n.freeDisk
}

func cutFromBrokers(c *cluster, n, _ *node) (string, func()) {
	return fmt.Sprint("cut between ", n, " and the other brokers"), c.cut(both, n, hosts(c.others(n))...)
}

func cutPair(c *cluster, n, other *node) (string, func()) {
	return fmt.Sprint("cut between ", n, " and ", other), c.cut(both, n, other.host)
}

func cutOneWay(c *cluster, n, other *node) (string, func()) {
	return fmt.Sprint("cut from ", n, " to ", other), c.cut(outgoing, n, other.host)
}

func deafen(c *cluster, n, _ *node) (string, func()) {
	return fmt.Sprint("cut from everybody to ", n), c.cut(incoming, n, append(hosts(c.others(n)), c.network.clients)...)
}

// cutAnswers lets requests take effect while their clients hear nothing.
func cutAnswers(c *cluster, n, _ *node) (string, func()) {
	return fmt.Sprint("cut from ", n, " to the clients"), c.cut(outgoing, n, c.network.clients)
}

func cutFromClients(c *cluster, n, _ *node) (string, func()) {
	return fmt.Sprint("cut between ", n, " and the clients"), c.cut(both, n, c.network.clients)
}

type direction int

const (
	outgoing direction = 1 << iota
	incoming
	both = outgoing | incoming
)

func hosts(nodes []*node) (hs []*host) {
	for _, n := range nodes {
		hs = append(hs, n.host)
	}
	return hs
}

func (c *cluster) cut(d direction, n *node, others ...*host) (undo func()) {
	each := func(f func(from, to *host)) {
		for _, other := range others {
			if d&outgoing != 0 {
				f(n.host, other)
			}
			if d&incoming != 0 {
				f(other, n.host)
			}
		}
	}
	each(c.network.cut)
	return func() { each(c.network.mend) }
}

func (c *cluster) startAll() {
	for _, n := range c.nodes {
		n.start()
	}
}
