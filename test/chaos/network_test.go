// SPDX-License-Identifier: Apache-2.0

//go:build linux

package chaos

import (
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

// A host starts programs in one network namespace. It is a thread that lives as long as the test, so the programs may
// ask to be killed when it ends.
type host struct {
	ip     string
	thread int
	calls  chan func()
}

// newHost returns a host in a new network namespace, or in that of the test.
func newHost(t *testing.T, ip string, ownNamespace bool) *host {
	t.Helper()
	h := &host{ip: ip, calls: make(chan func())}
	go func() {
		runtime.LockOSThread() // never unlocked: the thread and its namespace end with the goroutine
		for call := range h.calls {
			call()
		}
	}()
	t.Cleanup(func() { close(h.calls) })
	must(t, h.do(func() error {
		if h.thread = syscall.Gettid(); ownNamespace {
			return syscall.Unshare(syscall.CLONE_NEWNET)
		}
		return nil
	}))
	return h
}

func (h *host) do(f func() error) error {
	result := make(chan error)
	h.calls <- func() { result <- f() }
	return <-result
}

// configure runs lines of commands of the program ip.
func (h *host) configure(t *testing.T, format string, args ...any) {
	t.Helper()
	must(t, h.do(func() error {
		script := fmt.Sprintf(format, args...)
		cmd := exec.Command("ip", "-batch", "-")
		cmd.Stdin = strings.NewReader(script + "\n")
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("ip %s: %w: %s", script, err, out)
		}
		return nil
	}))
}

// A network is a bridge in the namespace of the test, where the clients are, with a namespace for each broker.
type network struct {
	t       *testing.T
	clients *host
	cuts    map[[2]*host]bool
}

// device is the name of each host's interface. For the clients it is the bridge.
const device = "wire"

func newNetwork(t *testing.T) *network {
	t.Helper()
	n := &network{t: t, clients: newHost(t, "10.77.0.254", false), cuts: make(map[[2]*host]bool)}
	n.clients.configure(t, `link add name %[1]s address 02:00:00:00:00:fe type bridge
		address add %[2]s/24 dev %[1]s
		link set %[1]s up`, device, n.clients.ip)
	t.Cleanup(func() { n.clients.configure(t, "link delete %s", device) })
	return n
}

// plug adds the host of a broker.
func (n *network) plug(id int32) *host {
	h := newHost(n.t, fmt.Sprintf("10.77.0.%d", id), true)
	n.clients.configure(n.t, `link add name port%[1]d type veth peer name %[2]s netns %[3]d
		link set port%[1]d master %[2]s up`, id, device, h.thread)
	n.t.Cleanup(func() { n.clients.configure(n.t, "link delete port%d", id) })
	h.configure(n.t, `address add %[2]s/24 dev %[1]s
		link set %[1]s up
		link set lo up`, device, h.ip)
	return h
}

// cut drops all packets from one host to another. They go to a hardware address that nobody has, so the sender gets
// no error, as it would from a blackhole route or a link that is down.
func (n *network) cut(from, to *host) {
	n.cuts[[2]*host{from, to}] = true
	from.configure(n.t, "neighbour replace %s lladdr 02:00:00:00:00:00 nud permanent dev %s", to.ip, device)
}

// mend undoes cut.
func (n *network) mend(from, to *host) {
	if link := [2]*host{from, to}; n.cuts[link] {
		delete(n.cuts, link)
		from.configure(n.t, "neighbour delete %s dev %s", to.ip, device)
	}
}
