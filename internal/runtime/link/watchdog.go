// SPDX-License-Identifier: Apache-2.0

package link

import (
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
	watchInterval = time.Second     // between two looks at the connections
	silentTicks   = 2               // looks in a row that find a broker silent before it is probed
	probeTimeout  = 2 * time.Second // of a probe, and of the request for the cluster's brokers
)

// A watchdog moves the clients of a link off a broker that is frozen or cut off.
//
// Such a broker still accepts connections, and franz-go looks a coordinator up again only after a failed dial. So
// when a broker fails a probe and the cluster does not list it any more, the watchdog abandons it: it closes the
// connections to it and fails further dials, until the broker responds or is listed again. A broker that is listed
// is waited for however slow it is, since no other can do its work.
type watchdog struct {
	log      *slog.Logger
	dial     dialer        // for the clients
	probe    dialer        // for probes
	rejected chan struct{} // capacity 1: a client has dialed an abandoned broker

	mu        sync.Mutex
	endpoints map[string]*endpoint
}

// An endpoint is an address that was dialed.
type endpoint struct {
	address string
	pending atomic.Int32 // dials, reads and writes in progress; the client reads only while it expects a response
	failed  atomic.Bool  // one of them has failed since the last probe or response
	heard   atomic.Bool  // bytes have arrived since the last tick

	// Guarded by watchdog.mu.
	usable  context.Context // ends when the broker is abandoned
	abandon context.CancelFunc

	// Owned by run.
	silent int  // ticks in a row
	warned bool // the log says that the broker is waited for
}

func newWatchdog(log *slog.Logger, dial, probe dialer) *watchdog {
	return &watchdog{log: log, dial: dial, probe: probe, rejected: make(chan struct{}, 1), endpoints: map[string]*endpoint{}}
}

var errAbandoned = errors.New("the broker does not respond, and the cluster does not list it")

// open is the dialer of the clients.
func (w *watchdog) open(ctx context.Context, network, address string) (net.Conn, error) {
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
	signal(w.rejected)
	return nil, &dialError{text: address + ": " + errAbandoned.Error(), op: net.OpError{Op: "dial", Net: network, Err: errAbandoned}}
}

// done ends a pending dial, read or write.
func (e *endpoint) done(err error) {
	e.pending.Add(-1)
	if err != nil {
		e.failed.Store(true)
	}
}

// tick reports whether clients have tried the broker in vain for long enough to probe it.
func (e *endpoint) tick() bool {
	heard := e.heard.Swap(false)
	if heard {
		e.failed.Store(false)
	}
	if e.silent++; heard || e.pending.Load() == 0 && !e.failed.Load() {
		e.silent = 0
	}
	return e.silent >= silentTicks
}

// run checks silent brokers until ctx ends. It asks the cluster through client, and calls away if no broker responds.
func (w *watchdog) run(ctx context.Context, client *kgo.Client, away func(cause error)) {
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
			checks.Go(func() { w.check(ctx, e, client, away) })
		}
		checks.Wait()
	}
}

// check probes a broker, and abandons it or takes it back.
func (w *watchdog) check(ctx context.Context, e *endpoint, client *kgo.Client, away func(cause error)) {
	var listed []string
	err := w.ping(ctx, e.address)
	if err != nil {
		listed = liveBrokers(ctx, client)
	}
	if ctx.Err() != nil {
		return
	}
	e.failed.Store(false)
	gone := len(listed) > 0 && !slices.Contains(listed, e.address)
	changed := w.setAbandoned(e, gone)
	switch {
	case err == nil:
		if changed || e.warned {
			w.log.Info("a broker responds again", "broker", e.address)
		}
		e.silent, e.warned = 0, false
	case len(listed) == 0:
		away(fmt.Errorf("broker %s does not respond: %w", e.address, err))
	case gone && changed:
		w.log.Info("a broker does not respond and the cluster goes on without it: its requests go to the others", "broker", e.address, "err", err)
		e.warned = false
	case !gone && !e.warned:
		w.log.Warn("waiting for a broker that does not respond, until it does or the cluster moves its partitions and coordinators", "broker", e.address, "err", err)
		e.warned = true
	}
}

// setAbandoned reports whether that is a change.
func (w *watchdog) setAbandoned(e *endpoint, abandoned bool) bool {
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
func (w *watchdog) ping(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := w.probe(ctx, "tcp", address)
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
			if resp, err := brokersRequest().RequestWith(ctx, to); err == nil && len(resp.Brokers) > 0 {
				first.Do(func() { addresses = brokerAddresses(resp) })
				cancel()
			}
		})
	}
	requests.Wait()
	return addresses
}

func brokerAddresses(resp *kmsg.MetadataResponse) (addresses []string) {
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

// forgetter is a hook that has a client drop an abandoned broker from its metadata. For the requests that it splits
// by coordinator, such as OffsetFetch, a failed dial is not enough.
type forgetter struct{ client *kgo.Client }

// OnNewClient implements [kgo.HookNewClient].
func (f *forgetter) OnNewClient(client *kgo.Client) { f.client = client }

// OnBrokerConnect implements [kgo.HookBrokerConnect].
func (f *forgetter) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if broker.NodeID >= 0 && errors.Is(err, errAbandoned) { // seeds have negative ids
		f.client.ForceMetadataRefresh()
	}
}
