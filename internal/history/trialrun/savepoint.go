// SPDX-License-Identifier: Apache-2.0

package trialrun

import (
	"context"
	"fmt"
	"maps"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/history/savepoint"
	"github.com/millrace/millrace/internal/plan"
)

// openSavepoint reads and checks the savepoint at which the trial starts, if there is one.
func (r *run) openSavepoint(ctx context.Context) (err error) {
	if r.Savepoint == "" {
		return nil
	}
	if r.saved, err = savepoint.Open(r.Savepoint, r.plan.App); err != nil {
		return err
	}
	cluster, err := r.Deployed.ID(ctx)
	if err != nil {
		return err
	}
	if cluster != r.saved.Cluster {
		return fmt.Errorf("the savepoint in %s is of cluster %s, and these brokers are cluster %s", r.Savepoint, r.saved.Cluster, cluster)
	}
	return r.saved.Verify(ctx)
}

// savedPartition returns a deployed partition as of the savepoint, or nil if no savepoint has it.
func (r *run) savedPartition(p kafkaio.Partition) *savepoint.Partition {
	if r.saved == nil {
		return nil
	}
	t := r.saved.Topic(p.Topic)
	if t == nil || t.ID != r.cut.topics[p.Topic].ID || int(p.Num) >= len(t.Partitions) {
		return nil
	}
	return &t.Partitions[p.Num]
}

// startAtSavepoint moves the start of an input partition to its offset in the savepoint, and reports whether it has one.
func (r *run) startAtSavepoint(part *inputPart) (bool, error) {
	saved := r.savedPartition(part.Partition)
	switch {
	case saved == nil && r.saved != nil && r.saved.Topic(part.Topic) != nil:
		return false, fmt.Errorf("topic %q was created anew or got more partitions after the savepoint", part.Topic)
	case saved == nil || saved.Committed == nil:
		return false, nil
	case saved.Committed.Offset < part.start && r.cut.truncated(part.Partition):
		return false, fmt.Errorf("%s has lost records that follow the savepoint: use a later one", part.Partition)
	}
	part.start = max(part.start, saved.Committed.Offset)
	return true, nil
}

// loadSavepoint gives the private cluster the state of the savepoint. Its inputs are still empty.
func (r *run) loadSavepoint(ctx context.Context) error {
	if r.saved == nil {
		return nil
	}
	r.Log.Info("loading the savepoint", "taken", r.saved.Time)
	cluster, err := topicadmin.Connect(r.Private, func(string) {})
	if err != nil {
		return err
	}
	defer cluster.Close()
	var read []kafkaio.NewTopic // including those that the new version no longer reads
	for _, t := range r.saved.Topics {
		if t.Role.IsRead() && !t.Role.IsInternal() {
			read = append(read, kafkaio.NewTopic{Name: t.Name, Partitions: int32(len(t.Partitions)), Replication: 1})
		}
	}
	if err := r.private.CreateTopics(ctx, read); err != nil {
		return err
	}
	err = r.saved.Load(ctx, cluster, savepoint.LoadOptions{Offset: func(kafkaio.Partition, int64) int64 { return 0 }, Settings: privateSettings})
	if err != nil {
		return fmt.Errorf("load the savepoint: %w", err)
	}
	for _, res := range r.results {
		if res.Store {
			continue
		}
		log, err := cluster.Log(ctx, res.topic) // Load has appended the earlier results that were still to be read back
		if err != nil {
			return err
		}
		for n, end := range log.Ends {
			res.tried[int32(n)] = end
		}
	}
	return nil
}

func privateSettings(t *savepoint.Topic) topicadmin.Settings {
	s := topicadmin.Settings{Replication: 1, Configs: maps.Clone(t.Settings.Configs), MaxBytes: t.Settings.MaxBytes}
	maps.DeleteFunc(s.Configs, func(name, _ string) bool { return name != cleanupPolicy && name != maxBytes })
	return s
}

// shiftPositions makes the positions of copied records continue after those in the savepoint's stores, where they show
// which records an operator has seen. It returns a function that undoes this.
func (r *run) shiftPositions() (restore func()) {
	starts, builders := map[kafkaio.Partition]int64{}, map[*plan.Node]func(plan.Env, []any) (plan.Input, error){}
	for _, in := range r.inputs {
		for _, part := range in.parts {
			starts[part.Partition] = part.start
		}
		for _, n := range in.sources {
			if r.saved != nil && !n.Global {
				builders[n] = n.Input
			}
		}
	}
	for n, build := range builders {
		n.Input = func(env plan.Env, outs []any) (plan.Input, error) {
			input, err := build(env, outs)
			run := input.Run
			input.Take, input.Run = nil, func() error {
				c := env.Current()
				c.Shift = starts[kafkaio.Partition{Topic: c.Topic, Num: c.Partition}]
				return run()
			}
			return input, err
		}
	}
	return func() {
		for n, build := range builders {
			n.Input = build
		}
	}
}
