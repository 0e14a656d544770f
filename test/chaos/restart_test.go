// SPDX-License-Identifier: Apache-2.0

//go:build linux

package chaos

import (
	"os"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
)

func TestRollingRestartFailsNoRequest(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.found()
	l := c.startLoad(false)
	rounds := 1
	if testkit.Long() {
		rounds = 5
	}
	for range rounds {
		l.roll(c.binary)
	}
	l.finish()
}

func TestBrokersAreUpgradedOneByOneAndBack(t *testing.T) {
	previous := os.Getenv("MILLRACE_PREVIOUS")
	if previous == "" {
		t.Skip("MILLRACE_PREVIOUS does not name the binary of the build before")
	}
	t.Parallel()
	c := newCluster(t)
	current := c.binary
	c.binary = previous
	c.found()
	l := c.startLoad(false)
	l.roll(current)
	l.roll(previous)
	l.finish()
}

// roll restarts the brokers one by one, by SIGTERM and with a binary.
func (l *load) roll(binary string) {
	c := l.c
	for _, i := range c.rng.Perm(len(c.nodes)) {
		n := c.nodes[i]
		c.note("SIGTERM to %v", n)
		n.stop()
		if c.rng.IntN(2) == 0 { // otherwise the broker is back before the clients have turned away from it
			l.advance()
		}
		n.binary = binary
		n.start()
		c.awaitInSync()
		l.advance()
	}
}
