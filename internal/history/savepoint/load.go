// SPDX-License-Identifier: Apache-2.0

package savepoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/plan"
)

// LoadOptions configures [Savepoint.Load]. The zero value loads the savepoint as it is.
type LoadOptions struct {
	// Offset maps the committed offset of an input to the offset of the same record in the target cluster. The stores
	// of patterns and DropDuplicates have offsets of their inputs, and would mistake a record with a lower offset for
	// one that they have seen. So the result should not be lower than the argument.
	Offset func(p kafkaio.Partition, offset int64) int64
	// Settings returns the settings with which an internal topic is created. Default: those of the savepoint.
	Settings func(*Topic) topicadmin.Settings
	// Step is called with a description of each step before it is taken. An error ends Load.
	Step func(ctx context.Context, step string) error
}

// A loader is one run of Load.
type loader struct {
	*Savepoint
	LoadOptions
	cluster *topicadmin.Cluster
	found   map[string]kafkaio.Topic // the topics that the application reads, in the cluster
	offsets map[kafkaio.Partition]kafkaio.Position
}

// Load replaces the internal topics, the committed offsets and the layout of the cluster's application by those of the
// savepoint. The application must be stopped, and the topics that it reads must exist. The records that waited in an
// output that it reads back are appended there again. If Load is interrupted, the state is undefined until it is
// repeated.
func (s *Savepoint) Load(ctx context.Context, c *topicadmin.Cluster, o LoadOptions) error {
	l := &loader{Savepoint: s, LoadOptions: o, cluster: c, offsets: map[kafkaio.Partition]kafkaio.Position{}}
	if l.Settings == nil {
		l.Settings = func(t *Topic) topicadmin.Settings { return t.Settings }
	}
	type step struct {
		name string
		run  func(context.Context) error
	}
	steps := []step{
		{"deleting the offsets", l.deleteOffsets},
		{"deleting the internal topics", func(ctx context.Context) error { return c.Drop(ctx, s.Names(Role.IsInternal)...) }},
		{"creating the internal topics", l.create},
		{"finding the offsets", l.findOffsets},
	}
	for _, t := range s.Topics {
		if t.Role.IsInternal() {
			steps = append(steps, step{"filling " + t.Name, func(ctx context.Context) error { return l.fill(ctx, t) }})
		}
	}
	for _, step := range append(steps, step{"committing the offsets", l.commit}, step{"writing the layout", l.saveLayout}) {
		if l.Step != nil {
			if err := l.Step(ctx, step.name); err != nil {
				return err
			}
		}
		if err := step.run(ctx); err != nil {
			return err
		}
	}
	return nil
}

// deleteOffsets deletes the committed offsets that the savepoint does not replace, such as those of an input that a
// later version has added.
func (l *loader) deleteOffsets(ctx context.Context) error {
	committed, err := l.cluster.Admin.FetchOffsets(ctx, l.cluster.App())
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return fmt.Errorf("committed offsets: %w", err)
	}
	var unknown kadm.TopicsSet
	committed.Each(func(o kadm.OffsetResponse) {
		if t := l.Topic(o.Topic); t == nil || int(o.Partition) >= len(t.Partitions) || t.Partitions[o.Partition].Committed == nil {
			unknown.Add(o.Topic, o.Partition)
		}
	})
	if len(unknown) == 0 {
		return nil
	}
	deleted, err := l.cluster.Admin.DeleteOffsets(ctx, l.cluster.App(), unknown)
	deleted.EachError(func(_ string, _ int32, failed error) {
		if !errors.Is(failed, kerr.UnknownTopicOrPartition) {
			err = failed
		}
	})
	if err != nil {
		return fmt.Errorf("delete the offsets of %v: %w", unknown.Topics(), err)
	}
	return nil
}

func (l *loader) create(ctx context.Context) error {
	var list []kafkaio.NewTopic
	for _, t := range l.Topics {
		if t.Role.IsInternal() {
			list = append(list, l.Settings(t).Topic(t.Name, int32(len(t.Partitions))))
		}
	}
	return l.cluster.Create(ctx, list)
}

// findOffsets determines where the application goes on in each topic that it reads.
func (l *loader) findOffsets(ctx context.Context) (err error) {
	if l.found, err = l.cluster.Kafka.Topics(ctx, l.Names(Role.IsRead)...); err != nil {
		return err
	}
	for _, t := range l.Topics {
		if t.Role.IsRead() && int(l.found[t.Name].Partitions) != len(t.Partitions) {
			return fmt.Errorf("topic %q has %d partitions, and the savepoint needs %d", t.Name, l.found[t.Name].Partitions, len(t.Partitions))
		}
		if t.Role == ReadBack {
			if err := l.skipAbandoned(ctx, t); err != nil {
				return err
			}
			continue
		}
		for n, id := range t.Parts() {
			switch p := &t.Partitions[n]; {
			case p.Committed == nil:
			case t.Role == Repartition:
				l.moveTo(id, p, 0)
			case l.Offset != nil:
				l.offsets[id] = kafkaio.Position{Offset: l.Offset(id, p.Committed.Offset), Epoch: -1, Metadata: p.Committed.Metadata}
			default:
				l.offsets[id] = kafkaio.Position(*p.Committed)
			}
		}
	}
	return nil
}

// moveTo notes that the unprocessed records of a partition begin at another offset.
func (l *loader) moveTo(id kafkaio.Partition, p *Partition, offset int64) {
	l.offsets[id] = kafkaio.Position{Offset: offset, Epoch: -1, Metadata: p.origin().Moved(offset)}
}

// skipAbandoned makes the application skip what it has written since the savepoint to a topic that it reads back. A
// reader cannot skip records in the middle, so the records that were waiting before them are appended again.
func (l *loader) skipAbandoned(ctx context.Context, t *Topic) error {
	log, err := l.cluster.Log(ctx, t.Name)
	if err != nil {
		return err
	}
	settings, err := l.cluster.SettingsOf(ctx, []string{t.Name})
	if err != nil {
		return err
	}
	return l.cluster.Append(ctx, t.Name, log.Partitions(), settings[t.Name], func(to topicadmin.Writer) error {
		for n, id := range t.Parts() {
			p := &t.Partitions[n]
			if log.ID == t.ID && log.Ends[n] == p.End && log.Starts[n] <= p.origin().Offset { // nothing was written since
				if p.Committed != nil {
					l.offsets[id] = kafkaio.Position(*p.Committed)
				}
				continue
			}
			l.moveTo(id, p, log.Ends[n])
			if err := l.Unprocessed(p, func(r *plan.Raw) error { return to(id.Num, r) }); err != nil {
				return err
			}
		}
		return nil
	})
}

// fill writes the records of an internal topic.
func (l *loader) fill(ctx context.Context, t *Topic) error {
	settings, each := l.Settings(t), l.Records
	if t.Role == Repartition {
		each = l.Unprocessed
	}
	return l.cluster.Write(ctx, t.Name, int32(len(t.Partitions)), settings, func(to topicadmin.Writer) ([]int64, error) {
		counts := make([]int64, len(t.Partitions))
		for n := range t.Partitions {
			if err := each(&t.Partitions[n], func(r *plan.Raw) error {
				if counts[n]++; t.Role == Changelog {
					l.correctHeader(r, int32(n), settings.MaxBytes)
				}
				return to(int32(n), r)
			}); err != nil {
				return nil, err
			}
		}
		return counts, nil
	})
}

// correctHeader puts the new positions into the commit header of a changelog record, if it has one. A task starts there
// if the group's offsets are lost.
func (l *loader) correctHeader(r *plan.Raw, partition, maxBytes int32) {
	h, ok := taskstore.CommitHeaderIn(r.Headers)
	if !ok {
		return
	}
	for topic := range maps.Clone(h.Inputs) {
		delete(h.Inputs, topic)
		if at, ok := l.offsets[kafkaio.Partition{Topic: topic, Num: partition}]; ok {
			h.Inputs[topic] = taskstore.InputPosition{TopicID: l.found[topic].ID, Position: at}
		}
	}
	h.Previous, h.Stores = h.Inputs, nil
	header := h.RecordHeader()
	r.Headers[slices.IndexFunc(r.Headers, func(old plan.Header) bool { return old.Key == header.Key })] = header
	if kafkaio.RecordBytes(r.Key, r.Value, r.Headers) > int(maxBytes) {
		r.Headers = nil
	}
}

func (l *loader) commit(ctx context.Context) error {
	var offsets kadm.Offsets
	for p, at := range l.offsets {
		offsets.Add(kadm.Offset{Topic: p.Topic, Partition: p.Num, At: at.Offset, LeaderEpoch: at.Epoch, Metadata: at.Metadata})
	}
	return l.cluster.Commit(ctx, offsets)
}

func (l *loader) saveLayout(ctx context.Context) error {
	name := plan.LayoutTopic(l.cluster.App())
	if err := layout.Create(ctx, l.cluster.Kafka, name, l.Replication(l.Settings)); err != nil {
		return err
	}
	return layout.Save(ctx, l.cluster.Kafka, name, l.Layout)
}

// Replication returns the highest replication factor of the internal topics, given their settings.
func (s *Savepoint) Replication(settings func(*Topic) topicadmin.Settings) (most int16) {
	for _, t := range s.Topics {
		if t.Role.IsInternal() {
			most = max(most, settings(t).Replication)
		}
	}
	return cmp.Or(most, -1)
}
