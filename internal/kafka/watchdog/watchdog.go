// SPDX-License-Identifier: Apache-2.0

// Package watchdog moves the franz-go clients of a cluster off a broker that is frozen, cut off or gone.
//
// Such a broker accepts connections or lets dials hang. franz-go would keep waiting for it, because it looks a
// coordinator up again only after a failed dial. So the watchdog probes a silent broker with a request on a new
// connection. If the probe fails and the cluster has stopped listing the broker, the watchdog abandons the broker: it
// closes the connections and makes further dials fail, until the broker responds or is listed again. The watchdog never
// abandons a listed broker, however slow it is, since no other broker can do its work.
package watchdog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	watchInterval = time.Second     // between two checks of the connections, called ticks
	silentTicks   = 2               // consecutive ticks that a broker must be silent before it is probed
	probeTimeout  = 2 * time.Second // of a probe, and of the request for the cluster's brokers

	// A silent broker that passes its probe is holding a long request, such as an idle consumer's fetch. Probing it
	// during every such fetch would be wasteful. So for the next trustTicks ticks, it may be silent for longTicks ticks
	// before it is probed.
	trustTicks, longTicks = 60, 6
)

// A Watchdog watches the connections of its clients. It runs while one of them is open.
type Watchdog struct {
	dial        Dialer
	log         *slog.Logger
	unreachable func(cause error)
	rejected    chan struct{} // capacity 1: a client has dialed an abandoned broker

	lifecycle sync.Mutex // held while the watchdog is started or stopped
	stop      context.CancelFunc
	running   sync.WaitGroup

	mu        sync.Mutex
	clients   []*kgo.Client
	endpoints map[string]*endpoint
}

// An endpoint is an address that was dialed.
type endpoint struct {
	address string
	pending atomic.Int32 // dials, reads and writes in progress; the client reads only while it expects a response
	failed  atomic.Bool  // a dial, read or write has failed since the last probe or response
	heard   atomic.Bool  // bytes have arrived since the last tick

	// Guarded by Watchdog.mu.
	usable  context.Context // ends when the broker is abandoned
	abandon context.CancelFunc

	// Owned by run.
	silent  int  // consecutive silent ticks
	trusted int  // how many more ticks the broker is trusted
	warned  bool // the warning about waiting for this broker has been logged
}

// New returns a watchdog without clients. The watchdog calls the function unreachable if no broker responds. log and
// unreachable may be nil.
func New(dial Dialer, log *slog.Logger, unreachable func(cause error)) *Watchdog {
	if unreachable == nil {
		unreachable = func(error) {}
	}
	return &Watchdog{
		dial: dial, log: cmp.Or(log, slog.New(slog.DiscardHandler)), unreachable: unreachable,
		rejected: make(chan struct{}, 1), endpoints: map[string]*endpoint{},
	}
}

// open is the dialer of the clients.
func (w *Watchdog) open(ctx context.Context, network, address string) (net.Conn, error) {
	w.mu.Lock()
	e := w.endpoints[address]
	if e == nil {
		e = &endpoint{address: address}
		e.usable, e.abandon = context.WithCancel(context.Background())
		w.endpoints[address] = e
	}
	usable := e.usable
	w.mu.Unlock()
	if usable.Err() == nil {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(usable, cancel)()
		e.pending.Add(1)
		conn, err := w.dial(ctx, network, address)
		if e.done(err); err == nil {
			return &watchedConn{Conn: conn, endpoint: e, unwatch: context.AfterFunc(usable, func() { _ = conn.Close() })}, nil
		}
		if usable.Err() == nil {
			return nil, err
		}
	}
	e.failed.Store(true)
	select {
	case w.rejected <- struct{}{}:
	default:
	}
	return nil, DialError(network, address+": the broker does not respond, and the cluster does not list it")
}

// DialError returns a dial error that makes franz-go look up the coordinator and the controller again, and retry. For
// that, the error must be temporary and wrap a *net.OpError whose Op is "dial".
func DialError(network, text string) error {
	return &dialError{text: text, op: net.OpError{Op: "dial", Net: network, Err: errUnreachable}}
}

var errUnreachable = errors.New("unreachable")

type dialError struct {
	text string
	op   net.OpError
}

func (e *dialError) Error() string   { return e.text }
func (e *dialError) Temporary() bool { return true }
func (e *dialError) Unwrap() error   { return &e.op }

// done ends a pending dial, read or write.
func (e *endpoint) done(err error) {
	e.pending.Add(-1)
	if err != nil {
		e.failed.Store(true)
	}
}

// tick reports whether to probe the broker: it has been silent for too long while clients were waiting or failing.
func (e *endpoint) tick() bool {
	heard := e.heard.Swap(false)
	if heard {
		e.failed.Store(false)
	}
	if e.silent++; heard || e.pending.Load() == 0 && !e.failed.Load() {
		e.silent = 0
	}
	if e.trusted = max(e.trusted-1, 0); e.trusted > 0 && !e.failed.Load() {
		return e.silent >= longTicks
	}
	return e.silent >= silentTicks
}

// run checks silent brokers until ctx ends.
func (w *Watchdog) run(ctx context.Context) {
	ticker := time.NewTicker(watchInterval)
	defer ticker.Stop()
	for {
		due := (*endpoint).tick
		select {
		case <-ticker.C:
		case <-w.rejected: // the broker may be back
			due = func(e *endpoint) bool { return e.usable.Err() != nil && e.failed.Load() }
		case <-ctx.Done():
			return
		}
		w.mu.Lock()
		suspects := slices.DeleteFunc(slices.Collect(maps.Values(w.endpoints)), func(e *endpoint) bool { return !due(e) })
		w.mu.Unlock()
		var checks sync.WaitGroup
		for _, e := range suspects {
			checks.Go(func() { w.check(ctx, e) })
		}
		checks.Wait()
	}
}

// check probes a broker, and abandons or readmits it.
func (w *Watchdog) check(ctx context.Context, e *endpoint) {
	var listed []string
	err := w.ping(ctx, e.address)
	clients := w.openClients()
	if err != nil && len(clients) > 0 {
		listed = liveBrokers(ctx, clients[0])
	}
	if ctx.Err() != nil || len(clients) == 0 || clients[0].Context().Err() != nil {
		return
	}
	if failed := e.failed.Swap(false); err == nil && !failed {
		e.trusted = trustTicks
	}
	gone := len(listed) > 0 && !slices.Contains(listed, e.address)
	changed := w.setAbandoned(e, gone)
	switch {
	case err == nil:
		if changed || e.warned {
			w.log.Info("a broker responds again", "broker", e.address)
		}
		e.silent, e.warned = 0, false
	case len(listed) == 0:
		w.unreachable(fmt.Errorf("broker %s does not respond: %w", e.address, err))
	case gone && changed:
		w.log.Info("a broker does not respond and the cluster continues without it: its requests go to the others", "broker", e.address, "err", err)
		e.warned = false
		for _, client := range clients { // otherwise a client keeps using the broker for up to kgo.MetadataMinAge
			client.ForceMetadataRefresh()
		}
	case !gone && !e.warned:
		w.log.Warn("waiting for a broker that does not respond, until it does or the cluster moves its partitions and coordinators", "broker", e.address, "err", err)
		e.warned = true
	}
}

// setAbandoned abandons or readmits a broker, and reports whether that changed its state.
func (w *Watchdog) setAbandoned(e *endpoint, abandoned bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case abandoned == (e.usable.Err() != nil):
		return false
	case abandoned:
		e.abandon()
	default:
		e.usable, e.abandon = context.WithCancel(context.Background())
	}
	return true
}

// ping sends a request that needs no login over a new connection, and waits for the start of the response.
func (w *Watchdog) ping(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := w.dial(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // the outcome is known
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 0)); err != nil {
		return err
	}
	_, err = io.ReadAtLeast(conn, make([]byte, 4<<10), 1)
	return err
}

// liveBrokers asks all brokers that a client knows, and returns the addresses in the first response, or none.
func liveBrokers(ctx context.Context, client *kgo.Client) (addresses []string) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var first sync.Once
	var requests sync.WaitGroup
	for _, to := range slices.Concat(client.DiscoveredBrokers(), client.SeedBrokers()) {
		requests.Go(func() {
			if resp, err := BrokersRequest().RequestWith(ctx, to); err == nil && len(resp.Brokers) > 0 {
				first.Do(func() { addresses = Addresses(resp) })
				cancel()
			}
		})
	}
	requests.Wait()
	return addresses
}

// BrokersRequest returns a metadata request without topics.
func BrokersRequest() *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // nil would ask for all
	return req
}

// Addresses returns the addresses of the brokers in a response.
func Addresses(resp *kmsg.MetadataResponse) (addresses []string) {
	for _, b := range resp.Brokers {
		addresses = append(addresses, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
	}
	return addresses
}

// watchedConn is a connection that reports to its endpoint.
type watchedConn struct {
	net.Conn
	endpoint *endpoint
	unwatch  func() bool
}

// Read implements [net.Conn].
func (c *watchedConn) Read(b []byte) (int, error) {
	c.endpoint.pending.Add(1)
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.endpoint.heard.Store(true)
	}
	c.endpoint.done(err)
	return n, err
}

// Write implements [net.Conn].
func (c *watchedConn) Write(b []byte) (int, error) {
	c.endpoint.pending.Add(1)
	n, err := c.Conn.Write(b)
	c.endpoint.done(err)
	return n, err
}

// Close implements [net.Conn].
func (c *watchedConn) Close() error {
	c.unwatch()
	return c.Conn.Close()
}
