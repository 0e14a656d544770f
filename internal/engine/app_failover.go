// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/engine/assign"
)

// An instance that keeps a standby replica of a task monitors the instance that runs the task. If the monitored process
// dies, the monitoring instance removes it from the group, so that its tasks move before the session timeout.
//
// After a false alarm, the removed process would keep running its tasks for a while. Failover therefore requires
// exactly-once, where the group rejects the commits of a removed member.

// addressesToWatch returns the query addresses of the instances that run a task with a standby here.
func addressesToWatch(assigned *assign.Assignment) []string {
	var addrs []string
	for _, h := range assigned.View.Hosts {
		if h.Queries != "" && slices.ContainsFunc(h.Active, func(id assign.TaskID) bool { return slices.Contains(assigned.Standby, id) }) {
			addrs = append(addrs, h.Queries)
		}
	}
	return addrs
}

// A failover detects the death of the instances whose tasks have standbys here.
type failover struct {
	app        *App
	reassigned chan struct{} // capacity 1: there is a new assignment
}

// run keeps a goroutine for each address to watch, until ctx ends.
func (f *failover) run(ctx context.Context) {
	a := f.app
	if a.cfg.Guarantee != ExactlyOnce || a.cfg.Peers.HTTP == nil {
		return
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	stops := map[string]context.CancelFunc{}
	for {
		select {
		case <-f.reassigned:
		case <-ctx.Done():
			return
		}
		wanted := addressesToWatch(a.assignment.Load())
		for addr, stop := range stops {
			if !slices.Contains(wanted, addr) {
				stop()
				delete(stops, addr)
			}
		}
		for _, addr := range wanted {
			if stops[addr] == nil {
				watching, stop := context.WithCancel(ctx)
				stops[addr] = stop
				wg.Go(func() { f.watchHost(watching, addr) })
			}
		}
	}
}

// watchHost removes each process that dies at addr from the group. The removal uses the member id, so it cannot hit a
// new process at the same address.
func (f *failover) watchHost(ctx context.Context, addr string) {
	a := f.app
	for {
		member := a.cfg.Peers.AwaitRunning(ctx, addr)
		if member == "" {
			return
		}
		a.stats.watchedHosts.Add(1)
		member = a.cfg.Peers.AwaitEnd(ctx, addr, member)
		a.stats.watchedHosts.Add(-1)
		if member == "" {
			continue
		}
		a.log.Warn("the process of another instance has died: it is removed from the group", "member", member, "address", addr)
		a.stats.failovers.Add(1)
		if err := a.member.Evict(ctx, member); err != nil && ctx.Err() == nil {
			a.log.Warn("removing a dead instance from the group failed: its tasks wait for its session to expire", "member", member, "err", err)
		}
	}
}

// MemberID returns this process's member id in the group, or "" before it has joined.
func (a *App) MemberID() string {
	if !isClosed(a.joined) {
		return ""
	}
	return a.member.ID()
}

// Closing returns a channel that is closed when the App begins to close or fails.
func (a *App) Closing() <-chan struct{} { return a.leaving }
