// SPDX-License-Identifier: Apache-2.0

package share

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// errUnusableTopic means that a topic cannot accept dead letters until a config is changed.
var errUnusableTopic = errors.New("unusable as a dead-letter topic")

// errStopIteration ends an iteration over records early.
var errStopIteration = errors.New("enough")

const (
	deadLetterBackoff = time.Second // after a disk error
	recordOverhead    = 64          // upper bound on the numeric fields of a dead letter, in bytes
	letterBatchBytes  = 1 << 20
)

// writeDeadLetters writes a dead letter (KIP-1191) for each record in the given offset ranges, at least once. If the
// topic is unusable, the dead letters are dropped, as in Kafka, so that the group does not stall.
func (c *Coordinator) writeDeadLetters(ctx context.Context, k key, runs []run) bool {
	p := deadLetterWriter{c: c, key: k}
	for {
		err := p.write(ctx, runs)
		if ctx.Err() != nil {
			return false
		}
		if err != nil && !errors.Is(err, errUnusableTopic) {
			c.cfg.Logger.Error("dead letters can't be written; retrying", "group", k.group, "err", err)
			machine.Pause(ctx, deadLetterBackoff)
			continue
		}
		lost := -p.written
		for i := range runs {
			lost += runs[i].len()
		}
		if lost > 0 {
			c.cfg.Logger.Error("dead letters are lost", "group", k.group, "partition", k.Index, "offset", runs[0].first, "records", lost, "err", errors.Join(err, p.skipped))
		}
		c.changed(k.group, tally{nDeadLettered: p.written, nLetterLost: lost}, false)
		return true
	}
}

// A deadLetterWriter writes the dead letters of one share partition.
type deadLetterWriter struct {
	c *Coordinator
	key
	from, to *topics.Partition

	letters []seglog.Record // the next batch; Offset holds the offset of the original record
	size    int             // total bytes of letters
	next    int64           // dead letters for all lower offsets are already appended
	written int64
	skipped error // why a dead letter was skipped
}

func (p *deadLetterWriter) write(ctx context.Context, runs []run) (err error) {
	cfg := p.c.config(p.group)
	if p.from, err = p.c.find(p.Partition); err != nil {
		return fmt.Errorf("%w: the topic of the records was deleted", errUnusableTopic)
	}
	t, err := p.c.deadLetterTopic(ctx, cfg.DeadLetterTopic)
	if err != nil {
		return fmt.Errorf("topic %.300q: %w", cfg.DeadLetterTopic, err)
	}
	p.to, p.letters, p.size = t.Partition(p.Index%int32(len(t.Partitions()))), nil, 0
	original, more := seglog.Record{Offset: -1}, cfg.CopyRecords
	pull, stop := iter.Pull(originals(p.from.Log, runs))
	defer stop()
	for i := range runs {
		for offset := max(runs[i].first, p.next); offset < runs[i].end; offset++ {
			for more && original.Offset < offset {
				original, more = pull()
			}
			letter := p.letter(&runs[i], offset)
			if original.Offset == offset && p.fits(letter.Bytes()+len(original.Key)+len(original.Value)) {
				letter.Key, letter.Value = slices.Clone(original.Key), slices.Clone(original.Value)
			}
			if err := p.add(letter); err != nil {
				return err
			}
		}
	}
	if err := p.flush(); err != nil {
		return err
	}
	return p.to.Secure(ctx, p.to.Log.LogEndOffset()) // they must be durable before the records are marked done
}

// originals yields the records of the batches that overlap the given offset ranges. It skips unreadable records.
func originals(log *seglog.Log, runs []run) iter.Seq[seglog.Record] {
	return func(yield func(seglog.Record) bool) {
		at := log.LogStartOffset()
		for _, r := range runs {
			for at = max(at, r.first); at < r.end; {
				batch, err := log.Read(at, 0, r.end, true)
				if err != nil || batch.NextOffset <= at {
					break
				}
				err = seglog.EachRecord(batch.Data, func(rec seglog.Record) error {
					if !yield(rec) {
						return errStopIteration
					}
					return nil
				})
				// Ignore decoding errors: they may be the very reason why the consumer rejected these records.
				if errors.Is(err, errStopIteration) {
					return
				}
				at = batch.NextOffset
			}
		}
	}
}

// letter returns a dead letter without key and value. Its headers, including the error messages in them, match Kafka's,
// because programs rely on them.
func (p *deadLetterWriter) letter(r *run, offset int64) seglog.Record {
	why := "Offset rejected by client."
	if r.state == exhausted {
		why = "Offset delivery count exceeded the threshold."
	}
	return seglog.Record{Offset: offset, Timestamp: time.Now().UnixMilli(), Headers: []seglog.RecordHeader{
		{Key: "__dlq.errors.topic", Value: []byte(p.from.Topic.Name)},
		{Key: "__dlq.errors.partition", Value: strconv.AppendInt(nil, int64(p.Index), 10)},
		{Key: "__dlq.errors.offset", Value: strconv.AppendInt(nil, offset, 10)},
		{Key: "__dlq.errors.group", Value: []byte(p.group)},
		{Key: "__dlq.errors.delivery.count", Value: strconv.AppendInt(nil, int64(r.deliveries), 10)},
		{Key: "__dlq.errors.message", Value: []byte(why)},
	}}
}

func (p *deadLetterWriter) fits(bytes int) bool {
	return recordbatch.HeaderSize+recordOverhead+bytes <= p.to.Topic.Config().MaxMessageBytes
}

func (p *deadLetterWriter) add(letter seglog.Record) error {
	if letter.Key == nil && p.to.Topic.Config().Compact {
		p.skipped = errors.New("a compacted topic accepts no dead letter without a key")
		return nil
	}
	if p.size >= letterBatchBytes || !p.fits(p.size+letter.Bytes()) {
		if err := p.flush(); err != nil {
			return err
		}
	}
	p.letters, p.size = append(p.letters, letter), p.size+letter.Bytes()+recordOverhead
	return nil
}

func (p *deadLetterWriter) flush() error {
	if len(p.letters) == 0 {
		return nil
	}
	cfg := p.to.Topic.Config()
	batch, err := cfg.Packing.Pack(seglog.OwnBatch(p.letters), cfg.MaxMessageBytes)
	if err == nil {
		_, err = p.to.Append(&batch)
	}
	if errors.Is(err, seglog.ErrTooLarge) {
		return fmt.Errorf("%w: %w", errUnusableTopic, err)
	}
	if err != nil {
		return err
	}
	p.next, p.written = p.letters[len(p.letters)-1].Offset+1, p.written+int64(len(p.letters))
	p.letters, p.size = p.letters[:0], 0
	return nil
}

// deadLetterTopic returns the named topic, creating it if the broker's configs allow that.
func (c *Coordinator) deadLetterTopic(ctx context.Context, name string) (*topics.Topic, error) {
	const enable, create = "errors.deadletterqueue.group.enable", "errors.deadletterqueue.auto.create.topics.enable"
	d, t := c.cfg.Topics.Configs.Defaults(), c.cfg.Topics.Named(name)
	switch prefix := d.Text("errors.deadletterqueue.topic.name.prefix"); {
	case !strings.HasPrefix(name, prefix):
		return nil, fmt.Errorf("%w: its name must begin with %q", errUnusableTopic, prefix)
	case t != nil && !t.Config().TakesDeadLetters:
		return nil, fmt.Errorf("%w: its %s is false", errUnusableTopic, enable)
	case t != nil:
		return t, nil
	case !strings.EqualFold(d.Text(create), "true"):
		return nil, fmt.Errorf("%w: it does not exist, and %s is false", errUnusableTopic, create)
	}
	t, err := c.cfg.Topics.Create(ctx, topics.NewTopic{
		Name: name, Partitions: int32(d.Int("num.partitions")), Configs: map[string]string{enable: "true", "message.timestamp.type": "CreateTime"},
	})
	switch {
	case errors.Is(err, topics.ErrExists):
		return c.deadLetterTopic(ctx, name)
	case errors.Is(err, topics.ErrInvalid) || errors.Is(err, topics.ErrPartitions):
		return nil, fmt.Errorf("%w: %w", errUnusableTopic, err)
	}
	return t, err
}
