// SPDX-License-Identifier: Apache-2.0

package application

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/kafka/admin/groups"
	"github.com/millrace/millrace/internal/plan"
)

// offsets are the offsets of an application's input partitions, as the brokers report them now. An instance's own lag
// cannot replace them. It rests on the instance's last fetch, so it stays low if the instance cannot fetch, and it
// omits tasks that are restoring or that belong to a dead instance.
type offsets struct {
	// sources has the source of each input topic. It is nil if the topics are not known.
	sources      map[string]*source
	starts, ends kadm.ListedOffsets
	commits      kadm.OffsetResponses // nil if the group's coordinator did not respond
	err          error                // the first failure; the other fields hold the responses that did arrive
}

// A source is an input topic.
type source struct {
	sub        string
	partitions int32
	fromStart  bool // a partition without a committed offset is read from its start
}

// readOffsets asks the brokers. It takes at most peerTimeout.
func readOffsets(ctx context.Context, app *engine.App, adm *kadm.Client) (o offsets) {
	ctx, stop := context.WithTimeout(ctx, peerTimeout)
	defer stop()
	if o.sources, o.err = sourcesOf(ctx, app, adm); len(o.sources) == 0 {
		return o
	}
	var topics []string
	for topic := range o.sources {
		topics = append(topics, topic)
	}
	var errs [3]error
	var asking sync.WaitGroup // in parallel, so that a dead broker does not use up the time for the live ones
	asking.Go(func() { o.ends, errs[0] = adm.ListEndOffsets(ctx, topics...) })
	asking.Go(func() { o.starts, errs[1] = adm.ListStartOffsets(ctx, topics...) })
	asking.Go(func() {
		var commits kadm.OffsetResponses
		if commits, errs[2] = adm.FetchOffsets(ctx, app.Plan().App); errs[2] == nil {
			o.commits = commits
		}
	})
	asking.Wait()
	o.err = cmp.Or(errs[0], o.ends.Error(), errs[1], errs[2])
	return o
}

// sourcesOf returns the topics that the application's tasks read.
func sourcesOf(ctx context.Context, app *engine.App, adm *kadm.Client) (map[string]*source, error) {
	p := app.Plan()
	var listed kadm.TopicDetails
	if slices.ContainsFunc(p.Subs, func(s *plan.Sub) bool { return len(s.Patterns()) > 0 }) {
		var err error
		if listed, err = adm.ListTopics(ctx); err != nil {
			return nil, err
		}
	}
	all := map[string]*source{}
	for _, sub := range p.Subs {
		for _, n := range sub.Sources {
			topics := []string{n.Topic, plan.BacklogTopic(p.App, n.Topic)}
			if n.Pattern != nil {
				topics = slices.DeleteFunc(listed.Names(), func(topic string) bool { return !n.Reads(topic) })
			}
			for _, topic := range topics {
				partitions, err := app.Partitions(topic)
				if err != nil {
					return nil, err
				}
				if partitions > 0 {
					all[topic] = &source{sub.Name, partitions, n.Reset.From == plan.ResetStart}
				}
			}
		}
	}
	return all, nil
}

// committed returns the group's offset in a partition, which is -1 if there is none. ok is false if it is not known.
func (o *offsets) committed(topic string, partition int32) (offset int64, ok bool) {
	c, found := o.commits.Lookup(topic, partition)
	if !found {
		return -1, o.commits != nil
	}
	return c.At, c.Err == nil
}

// measure sets the end and the lag of an input. For an input that is not being read, the lag counts from the offset at
// which reading will resume. If measure returns false, the lag is only a lower bound.
func (o *offsets) measure(in *Input) (known bool) {
	s := o.sources[in.Topic]
	at := groups.TopicPartition{Topic: in.Topic, Partition: in.Partition}
	end, from := groups.OffsetOf(o.ends, at), in.Position
	in.End = max(in.End, end)
	if from < 0 && s != nil {
		start := groups.OffsetOf(o.starts, at)
		if committed, ok := o.committed(in.Topic, in.Partition); ok && (committed >= 0 || s.fromStart || start == end) {
			in.Committed, from = committed, max(committed, start)
		}
	}
	if in.Lag = 0; from >= 0 {
		in.Lag = max(in.End-from, 0)
	}
	// A topic that only another instance reads, as during a rollout, was not listed. That instance's figure counts.
	return from >= 0 && (end >= 0 || s == nil && o.sources != nil)
}

// measureAll measures inputs, and returns their total lag.
func (o *offsets) measureAll(inputs []Input) (lag int64, unknown bool) {
	unknown = o.sources == nil
	for i := range inputs {
		unknown = !o.measure(&inputs[i]) || unknown
		lag += inputs[i].Lag
	}
	return lag, unknown
}

// measureTasks measures the lag of each task, and returns the total.
func (o *offsets) measureTasks(tasks []Task) (lag int64, unknown bool) {
	unknown = o.sources == nil
	for i := range tasks {
		t := &tasks[i]
		t.Lag, t.LagUnknown = o.measureAll(t.Inputs)
		lag, unknown = lag+t.Lag, unknown || t.LagUnknown
	}
	return lag, unknown
}

// inputsOf returns the inputs of a task, without any progress.
func (o *offsets) inputsOf(sub string, partition int32) []Input {
	inputs := []Input{}
	for topic, s := range o.sources {
		if s.sub == sub && partition < s.partitions {
			inputs = append(inputs, unread(topic, partition))
		}
	}
	slices.SortFunc(inputs, func(a, b Input) int { return cmp.Compare(a.Topic, b.Topic) })
	return inputs
}

// uncommitted returns the number of input offsets that the whole application has not committed, or nil if it is not
// known.
func (o *offsets) uncommitted() *int64 {
	var inputs []Input
	for topic, s := range o.sources {
		for partition := range s.partitions {
			inputs = append(inputs, unread(topic, partition))
		}
	}
	if lag, unknown := o.measureAll(inputs); !unknown {
		return &lag
	}
	return nil
}

func unread(topic string, partition int32) Input {
	return Input{Topic: topic, Partition: partition, Position: -1, Committed: -1, End: -1}
}
