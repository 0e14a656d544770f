// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// connect identifies the cluster, sets up the topics, loads the global tables and joins the group.
func (a *App) connect(ctx context.Context) error {
	var err error
	if a.stores.ClusterID, err = a.cluster.ID(ctx); err != nil {
		return err
	}
	if err := a.prepareSchemas(ctx); err != nil {
		return err
	}
	if err := a.takeOver(ctx); err != nil {
		return err
	}
	if err := a.awaitOlderInstances(ctx); err != nil {
		return err
	}
	if err := a.yieldIfCrashLooping(ctx); err != nil {
		return err
	}
	if err := a.tasks.findDormant(); err != nil {
		return err
	}
	if err := a.setup.run(ctx); err != nil {
		return err
	}
	if a.ender != nil {
		if err := a.ender.begin(ctx); err != nil {
			return err
		}
	}
	a.keys.findGroups()
	a.memory.configureBackend()
	a.memory.ordering.Store(a.memory.spaceFor(a.topics.Load()))
	if err := a.globals.open(ctx); err != nil {
		return err
	}
	for n := range a.cfg.Workers {
		a.workers.all = append(a.workers.all, newWorker(a, n))
	}
	if err := a.txns.begin(ctx); err != nil {
		return err
	}
	return a.join()
}

// join joins the group and starts the workers.
func (a *App) join() error {
	known := a.topics.Load()
	reads := known.Subscription(a.plan)
	member, err := a.cluster.Join(kafkaio.MemberConfig{
		Topics: reads.Topics, Instance: a.Instance(),
		SessionTimeout: a.cfg.SessionTimeout, RebalanceTimeout: a.cfg.RebalanceTimeout,
		Assigned: a.tasks.assigned, Revoked: a.tasks.revoked, Lost: a.tasks.lost, Failed: a.fail,
		Silent: func() { a.stats.silences.Add(1) },
		Begin:  a.offsets.beginAt, Gone: a.offsets.outOfRange,
		FetchPeriod: a.fetchPeriod(),
		Rested:      func() { a.stats.fetchRests.Add(1) },
		Balancing:   a.balancing(reads.Subs),
		FetchMemory: a.cfg.MemoryLimit / 16, PartitionMemory: a.memory.partitionMemory(),
		Room: a.memory.queueCapacity, Piece: sliceRecords,
	})
	if err != nil {
		return err
	}
	a.mu.Lock()
	a.member = member
	a.inGroup = len(known.Topics) == 0 // without topics there is no assignment to wait for
	a.mu.Unlock()
	a.globals.start()
	for _, w := range a.workers.all {
		a.wg.Go(func() { w.run(a.hard) })
		a.wg.Go(func() { w.committer.run(a.hard) })
	}
	if a.cfg.Guarantee == ExactlyOnce {
		a.wg.Go(func() { a.txns.countAwake(a.hard) })
	}
	close(a.joined)
	a.wg.Go(func() {
		if backoff.Sleep(a.hard, earlyExit) == nil {
			a.dir.ResetStarts()
		}
	})
	a.updateState()
	return nil
}
