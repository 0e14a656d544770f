// SPDX-License-Identifier: Apache-2.0

package watchdog

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A Dialer opens a connection to a broker, including the TLS handshake if TLS is configured.
type Dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// DialerOf returns the dialer that a client with these options would use. The options must not start a consumer.
func DialerOf(opts ...kgo.Opt) (Dialer, error) {
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	return client.OptValue(kgo.Dialer).(Dialer), nil
}

// An Opener opens a client of one cluster, with additional options. The caller closes the client.
type Opener = func(more ...kgo.Opt) (*kgo.Client, error)

// Clients returns an opener whose clients share a watchdog. The options say how to reach the cluster, as for [DialerOf].
// log may be nil.
func Clients(log *slog.Logger, opts ...kgo.Opt) Opener {
	shared := sync.OnceValues(func() (*Watchdog, error) {
		dial, err := DialerOf(opts...)
		return New(dial, log, nil), err
	})
	return func(more ...kgo.Opt) (*kgo.Client, error) {
		w, err := shared()
		if err != nil {
			return nil, err
		}
		return w.NewClient(opts, more...)
	}
}

// NewClient opens a client whose connections w watches. It applies the options in this order, and the last dialer wins:
// opts, the watchdog's dialer, more. The caller closes the client.
func (w *Watchdog) NewClient(opts []kgo.Opt, more ...kgo.Opt) (*kgo.Client, error) {
	watch := []kgo.Opt{kgo.DialTLSConfig(nil), kgo.Dialer(w.open), kgo.WithHooks(onClose(w.remove))}
	client, err := kgo.NewClient(slices.Concat(opts, watch, more)...)
	if err == nil {
		w.add(client)
	}
	return client, err
}

type onClose func(*kgo.Client)

// OnClientClosed implements [kgo.HookClientClosed].
func (f onClose) OnClientClosed(client *kgo.Client) { f(client) }

// add registers a client, and starts the watchdog if it is the first.
func (w *Watchdog) add(client *kgo.Client) {
	w.lifecycle.Lock()
	defer w.lifecycle.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.clients = append(w.clients, client); len(w.clients) == 1 {
		ctx, cancel := context.WithCancel(context.Background())
		w.stop = cancel
		w.running.Go(func() { w.run(ctx) })
	}
}

// remove unregisters a client, and stops the watchdog if it was the last.
func (w *Watchdog) remove(client *kgo.Client) {
	w.lifecycle.Lock()
	defer w.lifecycle.Unlock()
	w.mu.Lock()
	w.clients = slices.DeleteFunc(w.clients, func(c *kgo.Client) bool { return c == client })
	last := len(w.clients) == 0
	w.mu.Unlock()
	if last {
		w.stop()
		w.running.Wait()
	}
}

// openClients returns the clients whose context has not ended, the oldest first.
func (w *Watchdog) openClients() []*kgo.Client {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(w.clients), func(c *kgo.Client) bool { return c.Context().Err() != nil })
}
