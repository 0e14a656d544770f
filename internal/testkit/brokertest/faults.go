// SPDX-License-Identifier: Apache-2.0

package brokertest

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/sys/vnet"
)

// A Fault stops traffic of one broker. Bytes that are held back arrive when the fault ends.
type Fault string

// The faults.
const (
	Frozen   Fault = "frozen"   // connections are accepted and nothing passes, as after SIGSTOP
	Isolated Fault = "isolated" // as Frozen, but clients still reach the broker
	Gone     Fault = "gone"     // as Frozen, and dials hang too, as with a dead machine
	Crashed  Fault = "crashed"  // connections are closed and refused, as after kill -9
)

// Faults lists all faults.
var Faults = []Fault{Frozen, Isolated, Gone, Crashed}

// client is the host name of everything that is not a broker.
const client = "client"

// NewFaultyCluster is [NewCluster] on a network that allows [Cluster.Inject].
func NewFaultyCluster(t testing.TB) *Cluster {
	t.Helper()
	if !durableLocks {
		t.Skip("needs the build tag synctests: else virtual time stops for good when a client waits for a lock")
	}
	n := &network{conns: map[string][]net.Conn{}}
	t.Cleanup(n.relays.Wait)
	return newCluster(t, n, nil)
}

// Inject starts a fault of a broker. It lasts until end is called or the test ends. Only one fault is active at a time.
func (c *Cluster) Inject(f Fault, id int32) (end func()) {
	n, over := c.network, make(chan struct{})
	n.mu.Lock()
	defer n.mu.Unlock()
	n.fault, n.host, n.over = f, fmt.Sprint("b", id), over
	if f == Crashed {
		for _, conn := range n.conns[n.host] {
			_ = conn.Close() // closing a pipe cannot fail
		}
	}
	end = sync.OnceFunc(func() { close(over) })
	c.t.Cleanup(end)
	return end
}

// A network relays the bytes of connections, and holds them back on links that the active fault affects.
type network struct {
	relays sync.WaitGroup

	mu    sync.Mutex
	fault Fault
	host  string
	over  chan struct{}         // closed when the fault ends
	conns map[string][]net.Conn // by host at either end
}

// blocked checks whether the active fault affects the link between two hosts. If so, it returns the fault, and a
// channel that is closed when the fault ends.
func (n *network) blocked(from, to string) (Fault, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if from == to || from != n.host && to != n.host || from == client && n.fault == Isolated {
		return "", nil
	}
	select {
	case <-n.over:
		return "", nil
	default:
		return n.fault, n.over
	}
}

// dialer returns the dialer of a host.
func (c *Cluster) dialer(from string) func(ctx context.Context, network, addr string) (net.Conn, error) {
	n := c.network
	if n == nil {
		return c.connect
	}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		to, _, _ := strings.Cut(addr, ":")
		switch fault, over := n.blocked(from, to); fault {
		case Frozen, Isolated:
		case Crashed:
			return nil, &net.OpError{Op: "dial", Net: network, Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
		case Gone:
			select {
			case <-over:
			case <-ctx.Done():
				return nil, &net.OpError{Op: "dial", Net: network, Err: ctx.Err()}
			}
		}
		server, err := c.connect(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		conn, relayed := vnet.Pipe(vnet.Addr(server.LocalAddr().String()), vnet.Addr(addr))
		n.mu.Lock()
		defer n.mu.Unlock()
		n.conns[from], n.conns[to] = append(n.conns[from], relayed, server), append(n.conns[to], relayed, server)
		n.relays.Go(func() { n.relay(server, relayed, from, to) })
		n.relays.Go(func() { n.relay(relayed, server, from, to) })
		return conn, nil
	}
}

// relay copies one direction of a connection, and closes dst when src ends.
func (n *network) relay(dst, src net.Conn, from, to string) {
	defer dst.Close()
	buf := make([]byte, 4<<10)
	for {
		size, err := src.Read(buf)
		if _, over := n.blocked(from, to); over != nil {
			<-over
		}
		if err == nil {
			_, err = dst.Write(buf[:size])
		}
		if err != nil {
			return
		}
	}
}
