// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// connect finds the cluster, sets the topics up and joins the group.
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
	if err := a.giveWay(ctx); err != nil {
		return err
	}
	if err := a.findDormant(); err != nil {
		return err
	}
	if err := a.setUpTopics(ctx); err != nil {
		return err
	}
	a.shareOut()
	a.memory.hops.Store(a.spaceFor(a.topics.Load()))
	if err := a.globals.open(ctx); err != nil {
		return err
	}
	for n := range a.cfg.Workers {
		a.workers = append(a.workers, newWorker(a, n))
	}
	if err := a.beginTransactions(ctx); err != nil {
		return err
	}
	return a.join()
}

// findDormant notes the tasks whose state lies on disk.
func (a *App) findDormant() error {
	others, err := a.dir.OtherClusters(a.stores.ClusterID)
	if err != nil {
		return err
	}
	for _, dir := range others {
		a.log.Warn("state of this application under another cluster id is left aside: it belongs to other topics",
			"path", dir, "cluster", a.stores.ClusterID)
	}
	for _, id := range a.dir.Tasks(a.stores.ClusterID) {
		a.dormant[id] = -1 // how far it is shows when it is opened
	}
	return nil
}

// setUpTopics makes and checks the application's topics.
func (a *App) setUpTopics(ctx context.Context) error {
	if a.cfg.Provide != nil {
		if err := a.cfg.Provide(ctx, a.cluster); err != nil {
			return err
		}
	}
	all, was, err := a.checkRescale(ctx)
	if err != nil {
		return err
	}
	s, err := topics.SetUp(ctx, a.cluster, a.plan, a.cfg.Replication)
	if err != nil {
		return err
	}
	if err := topics.AwaitOutputs(ctx, a.cluster, a.plan, a.cfg.Policies, a.log); err != nil {
		return err
	}
	a.warn(s.Findings)
	a.warnRetractions()
	a.tellLeftovers(all, s.Matches)
	known := topics.NewSet(a.plan, s, nil)
	known.Limits = topics.LimitsOf(ctx, a.cluster, a.plan, a.cfg.Policies, a.log)
	if err := topics.Fatal(known.Limits.HiddenOutputs()); err != nil && !a.cfg.WriteExpiredResults {
		return err
	}
	known.AddBacklogs(a.plan.App, all)
	if err := a.keepPlacings(ctx, known); err != nil {
		return err
	}
	a.keys.plan(a.plan)
	a.topics.Store(known)
	a.layout = was
	return a.publishLayout(ctx, len(a.fields) > 0)
}

// keepPlacings has windowed keys go on to the partitions that have their rows, where the plan would move them.
// It fails if they would then miss their partners.
func (a *App) keepPlacings(ctx context.Context, known *topics.Set) error {
	for _, other := range a.plan.OtherPlacings() {
		stores, err := layout.Placed(ctx, a.cluster, a.plan, other, known.Topics)
		if err != nil {
			return err
		}
		if len(stores) == 0 {
			continue
		}
		if other.Misses {
			return fmt.Errorf("a join by windowed keys would miss rows: stores %q were filled by the hash of key and window, and the other side is partitioned by the key alone. "+
				"Give these stores and the repartition topics %q new names, or reset the application", stores, slices.Sorted(maps.Keys(other.Suffixes)))
		}
		known.Keep(other)
	}
	return nil
}

// join joins the group and starts the workers.
func (a *App) join() error {
	known := a.topics.Load()
	reads := known.Subscription(a.plan)
	member, err := a.cluster.Join(kafkaio.MemberConfig{
		Topics: reads.Topics, Instance: a.instance(),
		SessionTimeout: a.cfg.SessionTimeout, RebalanceTimeout: a.cfg.RebalanceTimeout,
		Assigned: a.assigned, Revoked: a.revoked, Lost: a.lost, Silent: func() { a.silences.Add(1) }, Failed: a.fail,
		Begin: a.beginAt, Gone: a.gone, Rested: func() { a.fetchRests.Add(1) },
		Balancing:   a.balancing(reads.Subs),
		FetchMemory: a.cfg.MemoryLimit / 16, PartitionMemory: a.partitionMemory(), Room: a.memory.queueRoom, Piece: sliceRecords,
	})
	if err != nil {
		return err
	}
	a.mu.Lock()
	a.member = member
	a.inGroup = len(known.Topics) == 0 // there is nothing to join for yet
	a.mu.Unlock()
	a.globals.start()
	for _, w := range a.workers {
		a.wg.Go(func() { w.run(a.hard) })
		a.wg.Go(func() { w.runCommits(a.hard) })
	}
	if a.cfg.Guarantee == ExactlyOnce {
		a.wg.Go(func() { a.countAwake(a.hard) })
	}
	close(a.joined)
	a.wg.Go(func() {
		if backoff.Sleep(a.hard, earlyEnd) == nil {
			a.dir.ResetStarts()
		}
	})
	a.refresh()
	return nil
}
