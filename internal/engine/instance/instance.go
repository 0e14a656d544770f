// SPDX-License-Identifier: Apache-2.0

// Package instance holds the internals of a processor.App, so that packages query and console can reach them.
package instance

import (
	"context"
	"sync"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/peer"
	"github.com/millrace/millrace/internal/sys/opaque"
)

// An Instance is a running engine, its connection to the other instances, and its background goroutines.
type Instance struct {
	Engine  *engine.App
	Peers   peer.Client
	Address string // where the other instances send queries to this one; "" if they cannot

	mu      sync.Mutex // orders Go and Stop
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// New returns the instance of a started engine. The caller must call Stop.
func New(app *engine.App, peers peer.Client, address string) *Instance {
	i := &Instance{Engine: app, Peers: peers, Address: address}
	i.ctx, i.cancel = context.WithCancel(context.Background())
	return i
}

// Of returns the instance behind a *processor.App.
func Of(app opaque.Holder[*Instance]) *Instance { return *opaque.In(app) }

// Go runs f on a goroutine that Stop cancels and waits for. After Stop it runs nothing and returns false.
func (i *Instance) Go(f func(ctx context.Context)) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.ctx.Err() != nil {
		return false
	}
	i.running.Go(func() { f(i.ctx) })
	return true
}

// Stop cancels the goroutines that the method Go has started, and waits for them. It then closes the idle connections
// to the other instances.
func (i *Instance) Stop() {
	i.mu.Lock()
	i.cancel()
	i.mu.Unlock()
	i.running.Wait()
	i.Peers.HTTP.CloseIdleConnections()
}
