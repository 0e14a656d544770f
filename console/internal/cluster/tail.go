// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/kafka/decompress"
)

const (
	// A tail sends at most tailMost records per tailEvery, which is as many as the page keeps. They are the newest.
	tailEvery = 250 * time.Millisecond
	tailMost  = 500
	// checkEvery is how often a tail asks the brokers for the topic's offsets. A consumer retries silently, so without
	// this check dead brokers would look like an idle topic.
	checkEvery = 2 * time.Second
	checkTime  = 3 * time.Second
)

// A Begin is the first event of a tail.
type Begin struct {
	After   string `json:"after"`            // as in Position
	TopicID string `json:"topicId,omitzero"` // changes if the topic is recreated
	// Gap is true if the tail could not resume at the requested offsets, because the topic no longer has them.
	Gap bool `json:"gap,omitzero"`
}

// A Position follows the records that a tail has sent together.
type Position struct {
	After string `json:"after"` // the value of the parameter "after" that resumes the tail here
}

// A Skipped is the number of matching records that a tail has left out, just before the next ones that it sends.
type Skipped struct {
	Count int `json:"count"`
}

// A Health is the result of a tail's periodic check.
type Health struct {
	Behind      int64  `json:"behind"`         // offsets that existed at the previous check, and are still unread
	Uncommitted int64  `json:"uncommitted"`    // as in Found
	Undecoded   int64  `json:"undecoded"`      // as in Found, since the tail began
	Error       string `json:"error,omitzero"` // why new records may be missing
}

// A tail is a live view of a topic's new records.
type tail struct {
	search
	cluster *Cluster
	client  *decompress.Consumer
	events  *reply.Events

	next      map[int32]int64 // offsets to read
	stable    map[int32]int64 // the last stable offsets at the previous check
	pending   []*kgo.Record
	bytes     int // of pending
	skipped   int
	undecoded int64
	moved     bool // next has changed since the last flush
}

// Tail sends the new records of a topic as server-sent events.
func (c *Cluster) Tail(w http.ResponseWriter, r *http.Request) {
	s, err := c.parse(r.PathValue("topic"), r.URL.Query())
	if err != nil {
		reply.Fail(w, reply.NewProblem(http.StatusBadRequest, "bad-request", err))
		return
	}
	ctx, cancel := withBrokerTimeout(r)
	d, err := c.partitions(ctx, &s)
	cancel()
	if err != nil {
		reply.Fail(w, problemOf(err))
		return
	}
	t := &tail{search: s, cluster: c, next: map[int32]int64{}, stable: map[int32]int64{}}
	begin := t.begin(d)
	at := map[int32]kgo.Offset{}
	for p, offset := range t.next {
		at[p] = kgo.NewOffset().At(offset)
	}
	// Control records move the position past the end of a transaction. A reset would skip deleted records silently.
	t.client, err = decompress.Open(c.open, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{s.topic: at}),
		kgo.KeepControlRecords(), kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.FetchMaxWait(time.Second))
	if err != nil {
		reply.Fail(w, problemOf(err))
		return
	}
	defer t.client.Close()
	t.events = reply.NewEvents(w)
	defer t.events.Close()
	if t.events.Send("begin", begin) != nil {
		return
	}
	if err := t.run(r.Context()); r.Context().Err() == nil {
		_ = t.events.Send("problem", problemOf(err)) // the client may have disconnected
	}
}

// begin sets the offsets at which the tail starts: the end of the topic, unless it resumes.
func (t *tail) begin(d *Detail) (b Begin) {
	for _, p := range d.Partitions {
		at, known := t.at[p.Partition]
		switch {
		case t.at == nil || !t.forward:
			at = p.Stable
		case !known: // the partition is new
			at = p.Start
		case at < p.Start || at > p.End:
			at, b.Gap = p.Start, true
		}
		t.next[p.Partition], t.stable[p.Partition] = at, p.Stable
	}
	if b.After = formatOffsets(t.next); d.id != [16]byte{} {
		b.TopicID = hex.EncodeToString(d.id[:])
	}
	return b
}

// run sends events until it fails or ctx ends.
func (t *tail) run(ctx context.Context) error {
	for checkAt := time.Now(); ; {
		if !time.Now().Before(checkAt) {
			if err := t.events.Send("health", t.check(ctx)); err != nil {
				return err
			}
			checkAt = time.Now().Add(checkEvery)
		}
		err := t.collect(ctx)
		if err = errors.Join(err, t.flush(ctx), ctx.Err()); err != nil {
			return err
		}
	}
}

// collect reads records for tailEvery.
func (t *tail) collect(ctx context.Context) (failed error) {
	polling, cancel := context.WithTimeout(ctx, tailEvery)
	defer cancel()
	for polling.Err() == nil && failed == nil {
		fetches := t.client.PollFetches(polling)
		fetches.EachRecord(func(r *kgo.Record) { t.look(ctx, r) })
		fetches.EachError(func(topic string, partition int32, err error) {
			if topic != "" {
				failed = fmt.Errorf("read partition %d of topic %q: %w", partition, topic, err)
			} else if polling.Err() == nil {
				failed = err
			}
		})
	}
	return failed
}

// look keeps r if it matches, and drops the oldest pending records if there are too many.
func (t *tail) look(ctx context.Context, r *kgo.Record) {
	if t.next[r.Partition], t.moved = r.Offset+1, true; r.Attrs.IsControl() {
		return
	}
	if match, sure := t.matches(ctx, r); !match {
		if !sure {
			t.undecoded++
		}
		return
	}
	t.pending, t.bytes = append(t.pending, detached(r)), t.bytes+bytesOf(r)
	for len(t.pending) > tailMost || t.bytes > maxBytes && len(t.pending) > 1 {
		t.bytes -= bytesOf(t.pending[0])
		t.pending[0], t.pending = nil, t.pending[1:]
		t.skipped++
	}
}

// flush sends what has been collected.
func (t *tail) flush(ctx context.Context) error {
	if !t.moved {
		return nil
	}
	if t.skipped > 0 {
		if err := t.events.Send("skipped", Skipped{t.skipped}); err != nil {
			return err
		}
	}
	for _, r := range t.pending {
		if err := t.events.Send("record", t.show(ctx, r)); err != nil {
			return err
		}
	}
	t.pending, t.bytes, t.skipped, t.moved = nil, 0, 0, false
	return t.events.Send("position", Position{formatOffsets(t.next)})
}

// check asks the brokers for the topic's offsets, and starts to read partitions that have been added.
func (t *tail) check(ctx context.Context) Health {
	t.schemas.retry()
	ctx, cancel := context.WithTimeout(ctx, checkTime)
	defer cancel()
	h := Health{Undecoded: t.undecoded}
	d, err := t.cluster.partitions(ctx, &t.search)
	if err != nil {
		h.Error = problemOf(err).Detail
		return h
	}
	for _, p := range d.Partitions {
		if _, known := t.next[p.Partition]; !known {
			t.next[p.Partition] = p.Start
			t.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{t.topic: {p.Partition: kgo.NewOffset().At(p.Start)}})
		}
		h.Behind += max(t.stable[p.Partition]-t.next[p.Partition], 0)
		t.stable[p.Partition] = p.Stable
	}
	h.Uncommitted = d.uncommitted()
	return h
}
