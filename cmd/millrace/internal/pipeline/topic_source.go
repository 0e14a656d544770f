// SPDX-License-Identifier: Apache-2.0

package pipeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/kafka/decompress"
	"github.com/millrace/millrace/internal/kafka/gaps"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
)

// A topicSource is a source connector that reads Kafka topics. The worker commits the source's offsets in the same
// transaction as its output records, so each record takes effect once.
type topicSource struct {
	pipeline *pipeline
	flags    *cli.Flags
	untilEnd bool // stop at the end offsets as of the start of the run
}

// reader is a sink connector that never runs. A topicSource reads topics as a sink connector does, so its topics and
// converters are configured and validated as a reader's.
type reader struct {
	Regex string `connect:"topics.regex"`
	Reset string `connect:"consumer.override.auto.offset.reset"`
	Gaps  string `connect:"gaps"`
}

func (reader) Open(context.Context, *connect.Task) (connect.Writer, error) {
	return nil, errors.New("a topic is not a connector")
}

var readerOptions = []string{"topics", "key.converter", "value.converter", "consumer.override.auto.offset.reset", "gaps"}

func isOfReader(key string) bool { return isBelow(key, readerOptions...) }

// readerConfig returns the reader's config, from the options of the pipeline's source. If the pipeline's sink is a
// connector, the sink's options are included too.
func (p *pipeline) readerConfig() config {
	c := chain(config{"connector.class": topicSinkClass}, only(p.source.options, readerOptions...))
	if !p.sink.isTopic() {
		c = chain(c, only(p.sink.options, readerOptions...))
	}
	return c
}

// discoveryInterval is how often a topicSource looks for new topics and partitions.
const discoveryInterval = 5 * time.Second

// A position is the stored read position of a partition. TopicID reveals if the topic was deleted and created again. On
// a cluster without topic ids, Witness does so: it holds the offset and checksum of a record that was read.
type position struct {
	Offset  int64                `json:"offset"`
	TopicID string               `json:"topic_id,omitempty"`
	Witness topicidentity.Record `json:"witness,omitzero"`
	// Rejected is set if a record was rejected since the last event that truncated the database table. A snapshot of
	// the table is then incomplete.
	Rejected bool `json:"rejected,omitempty"`
	// Marker identifies the last truncation or end of a snapshot (see [marker]) that the partition has passed.
	Marker uint64 `json:"marker,string,omitempty"`
}

// A cursor is the read state of one partition.
type cursor struct {
	part connect.Part
	position
	end  int64
	noID bool // the topic has no id
	// checked is the value of Witness at the last check for a re-created topic. The next check looks it up, because the
	// current Witness might already come from the new topic.
	checked topicidentity.Record
	at      connect.Partition
	split   bool    // another task reads a partition of the topic
	waiting *marker // the marker at Offset that the cursor waits at, or nil
}

// A sourceRun is one run of a topicSource.
type sourceRun struct {
	topicSource
	task    *connect.Task
	out     connect.Output
	client  *decompress.Consumer
	decode  connect.Step
	guard   *gaps.Guard
	named   []string
	reads   func(topic string) bool
	latest  bool // partitions without a position begin at their end
	cursors map[connect.Partition]*cursor
}

// Read implements [connect.SourceConnector].
func (s topicSource) Read(ctx context.Context, task *connect.Task, out connect.Output) error {
	c, err := s.pipeline.build(s.pipeline.readerConfig())
	if err != nil {
		return err
	}
	options := c.Sink.(reader)
	topics, err := wholeMatch(topicsOf(config{"topics": strings.Join(c.Topics, ","), "topics.regex": options.Regex}))
	if err != nil {
		return err
	}
	r := &sourceRun{
		topicSource: s, task: task, out: out, named: c.Topics, reads: topics.MatchString,
		latest: strings.EqualFold(options.Reset, "latest"), cursors: map[connect.Partition]*cursor{},
	}
	if r.decode, err = c.Steps(ctx); err != nil {
		return err
	}
	r.client, err = s.flags.Consumer(ctx, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.FetchMaxBytes(16<<20),
		kgo.FetchMaxWait(500*time.Millisecond), kgo.MetadataMinAge(100*time.Millisecond), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return err
	}
	defer r.client.Close()
	r.guard = &gaps.Guard{Warn: strings.EqualFold(options.Gaps, "warn"), Log: task.Log, Client: r.client.Client, Value: r.value}
	return r.run(ctx)
}

func (r *sourceRun) run(ctx context.Context) error {
	for first := true; ctx.Err() == nil; first = false {
		if first || !r.untilEnd {
			if err := r.discover(ctx, first); err != nil {
				return err
			}
		}
		for due := time.Now().Add(discoveryInterval); ctx.Err() == nil && time.Now().Before(due); {
			if err := r.out.Commit(); err != nil || r.untilEnd && r.atEnd() {
				return err
			}
			if err := r.poll(ctx, due); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

func (r *sourceRun) atEnd() bool {
	for _, c := range r.cursors {
		if c.Offset < c.end {
			return false
		}
	}
	return true
}

// discover starts reading the partitions that are new to the task.
func (r *sourceRun) discover(ctx context.Context, first bool) error {
	admin := kadm.NewClient(r.client.Client)
	all, err := admin.ListTopics(ctx)
	if err != nil {
		return fmt.Errorf("list the topics: %w", err)
	}
	for _, name := range r.named {
		if first && r.untilEnd && !all.Has(name) {
			return fmt.Errorf("topic %s does not exist", name)
		}
	}
	for _, t := range all.Sorted() {
		if own := len(r.named) == 0 && strings.HasPrefix(t.Topic, "millrace-connect-"); own || !r.reads(t.Topic) {
			continue
		}
		if err := r.add(ctx, admin, t, first && r.latest); err != nil {
			return err
		}
	}
	return nil
}

func (r *sourceRun) add(ctx context.Context, admin *kadm.Client, t kadm.TopicDetail, atEnd bool) error {
	var starts, ends kadm.ListedOffsets
	partOf := func(n int32) connect.Part { return connect.PartOf("partition", fmt.Sprintf("%s:%d", t.Topic, n)) }
	split := slices.ContainsFunc(t.Partitions.Numbers(), func(n int32) bool { return !r.task.Owns(partOf(n)) })
	for _, n := range t.Partitions.Numbers() {
		at, id := connect.Partition{Topic: t.Topic, Number: n}, t.ID.String()
		c := &cursor{at: at, part: partOf(n), noID: t.ID == kadm.TopicID{}, split: split}
		if old := r.cursors[at]; old != nil {
			old.split = split
			if err := r.checkSame(ctx, at, old, id); err != nil {
				return err
			}
			continue
		}
		if !r.task.Owns(c.part) {
			continue
		}
		known, err := r.out.Position(c.part, &c.position)
		if err == nil && starts == nil {
			starts, ends, err = bounds(ctx, admin, t.Topic)
		}
		if err != nil {
			return err
		}
		var found topicidentity.Finding
		if !c.Witness.IsZero() {
			if found, err = topicidentity.Find(ctx, r.client.Client, t.Topic, n, c.Witness.Offset); err != nil {
				return err
			}
		}
		start, next := starts[t.Topic][n].Offset, c.Offset
		switch c.end = ends[t.Topic][n].Offset; {
		case !known && atEnd:
			c.position, next = position{Offset: c.end, TopicID: id}, c.end
		case c.TopicID != id || found.Refutes(c.Witness):
			c.position, next = position{Offset: start, TopicID: id}, gaps.New
		}
		if err := r.guard.Resume(ctx, t.Topic, n, next, start); err != nil {
			return err
		}
		c.Offset = max(c.Offset, start)
		r.cursors[at], c.checked = c, c.Witness
		r.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{t.Topic: {n: kgo.NewOffset().At(c.Offset)}})
		// The first record is still to be checked for lost data. With a stored position, a restart would skip that.
		if next == gaps.New && start > 0 {
			continue
		}
		if err := r.out.Mark(c.part, c.position); err != nil {
			return err
		}
	}
	return nil
}

// checkSame fails if the topic of a cursor was replaced. The next run then reads the new one from its start.
func (r *sourceRun) checkSame(ctx context.Context, at connect.Partition, c *cursor, id string) error {
	replaced := fmt.Errorf("topic %s was deleted and created again", at.Topic)
	if c.TopicID != id {
		return replaced
	}
	if c.checked == c.Witness {
		return nil
	}
	found, err := topicidentity.Find(ctx, r.client.Client, at.Topic, at.Number, c.checked.Offset)
	if err != nil {
		r.task.Log.Debug("a topic could not be checked", "err", err) // the next check retries with the same witness
		return nil
	}
	if !found.Refutes(c.checked) {
		c.checked = c.Witness
		return nil
	}
	for p, other := range r.cursors {
		if p.Topic == at.Topic {
			err = errors.Join(err, r.out.Mark(other.part, position{}))
		}
	}
	return errors.Join(replaced, err, r.out.Commit())
}

func bounds(ctx context.Context, admin *kadm.Client, topic string) (starts, ends kadm.ListedOffsets, err error) {
	if starts, err = admin.ListStartOffsets(ctx, topic); cli.OffsetsErr(starts, err) != nil {
		return nil, nil, cli.OffsetsErr(starts, err)
	}
	ends, err = admin.ListCommittedOffsets(ctx, topic)
	return starts, ends, cli.OffsetsErr(ends, err)
}

func (r *sourceRun) poll(ctx context.Context, until time.Time) error {
	wait, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	fetches := r.client.PollFetches(wait)
	for _, e := range fetches.Errors() {
		if !errors.Is(e.Err, context.DeadlineExceeded) {
			return fmt.Errorf("read %s:%d: %w", e.Topic, e.Partition, e.Err)
		}
	}
	var err error
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if err == nil {
			err = r.guard.Check(ctx, p)
		}
		if err == nil && len(p.Records) > 0 {
			err = r.send(r.cursors[connect.Partition{Topic: p.Topic, Number: p.Partition}], p.Records)
		}
	})
	if err != nil {
		return err
	}
	return r.align(ctx)
}

// value returns the decoded value of a record. It ignores decoding errors that the record itself causes, because send
// rejects the record later.
func (r *sourceRun) value(fetched *kgo.Record) ([]byte, error) {
	record := recordOf(fetched)
	if _, err := r.decode(&record); errors.Is(err, connect.ErrUnavailable) {
		return nil, err
	}
	return record.Value, nil
}

func (r *sourceRun) send(c *cursor, records []*kgo.Record) error {
	var in, decoded connect.Record
	if c.noID && len(records) > 0 {
		c.Witness = topicidentity.OfFetched(records[len(records)-1])
		c.checked = cmp.Or(c.checked, c.Witness)
	}
	for i, fetched := range records {
		if c.Offset = fetched.Offset + 1; fetched.Attrs.IsControl() {
			continue
		}
		in = recordOf(fetched)
		decoded = in
		rejections := r.rejections()
		_, err := r.decode(&decoded)
		if m := markerOf(decoded); err == nil && m != nil {
			if r.reachMarker(c, m, records[i+1:]); c.waiting != nil {
				break
			}
		} else if err == nil {
			err = r.out.Send(decoded)
		} else if !errors.Is(err, connect.ErrUnavailable) {
			err = r.task.Reject(in, err)
		}
		if err != nil {
			return fmt.Errorf("%s:%d at offset %d: %w", in.Topic, in.Partition, in.Offset, err)
		}
		c.Rejected = c.Rejected || r.rejections() != rejections
	}
	return r.out.Mark(c.part, c.position)
}

func recordOf(fetched *kgo.Record) connect.Record {
	r := connect.Record{
		Topic: fetched.Topic, Partition: fetched.Partition, Offset: fetched.Offset,
		Key: fetched.Key, Value: fetched.Value, Timestamp: fetched.Timestamp.UnixMilli(),
	}
	for _, h := range fetched.Headers {
		r.Headers = append(r.Headers, connect.Header(h))
	}
	return r
}

func (r *sourceRun) rejections() int64 {
	if out, ok := r.out.(connect.RejectionCounter); ok {
		return out.Rejections()
	}
	return 0
}
