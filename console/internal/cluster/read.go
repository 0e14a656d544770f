// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/kafka/decompress"
)

// quietTime is how long to wait for the next record of an offset range. After that the range counts as finished,
// because compaction may have removed its last records.
const quietTime = time.Second

// read passes every record in the given offset ranges to a callback, in offset order within a partition.
func (c *Cluster) read(ctx context.Context, topic string, spans map[int32]span, each func(*kgo.Record)) error {
	at := map[int32]kgo.Offset{}
	for p, in := range spans {
		at[p] = kgo.NewOffset().At(in.from)
	}
	fetched := fetchSeen{busy: map[int32]bool{}}
	client, err := decompress.Open(c.open, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: at}), kgo.KeepControlRecords(),
		kgo.FetchMaxWait(100*time.Millisecond), kgo.WithHooks(&fetched))
	if err != nil {
		return err
	}
	defer client.Close()
	for len(at) > 0 {
		connected := fetched.answered.Load() // the TLS handshake and the login do not count as quiet time
		polling, cancel := context.WithTimeout(ctx, quietTime)
		fetches := client.PollFetches(polling)
		quiet := polling.Err() != nil && ctx.Err() == nil
		cancel()
		if err := fetchErr(fetches); err != nil && !quiet {
			return err
		}
		if quiet && connected && fetched.idle() {
			return nil
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset < spans[r.Partition].to && !r.Attrs.IsControl() {
				each(r)
			}
			if r.Offset+1 >= spans[r.Partition].to {
				delete(at, r.Partition)
			}
		})
	}
	return nil
}

// fetchSeen is a client hook that tracks whether any broker has responded to a fetch, and whether the client is still
// processing a response.
type fetchSeen struct {
	answered atomic.Bool

	mu   sync.Mutex
	busy map[int32]bool // brokers that have responded and have not been sent the next fetch
}

func (f *fetchSeen) idle() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.busy) == 0
}

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (f *fetchSeen) OnBrokerWrite(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.Fetch.Int16() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.busy, broker.NodeID)
	}
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (f *fetchSeen) OnBrokerRead(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if key == kmsg.Fetch.Int16() && err == nil {
		f.answered.Store(true)
		f.mu.Lock()
		defer f.mu.Unlock()
		f.busy[broker.NodeID] = true
	}
}

func fetchErr(fetches kgo.Fetches) error {
	errs := fetches.Errors()
	switch {
	case len(errs) == 0:
		return nil
	case errs[0].Topic == "":
		return errs[0].Err
	}
	return fmt.Errorf("read partition %d of topic %q: %w", errs[0].Partition, errs[0].Topic, errs[0].Err)
}

// A tail is a live view of a topic's new records. It sends at most tailMost records per tailEvery, which is about as
// many as a person can follow.
const (
	tailEvery = 250 * time.Millisecond
	tailMost  = 50
)

// Tail sends the new records of a topic as server-sent events.
func (c *Cluster) Tail(w http.ResponseWriter, r *http.Request) {
	s, err := c.parse(r.PathValue("topic"), r.URL.Query())
	if err != nil {
		reply.Fail(w, reply.NewProblem(http.StatusBadRequest, "bad-request", err))
		return
	}
	ctx, cancel := withBrokerTimeout(r)
	spans, err := c.spans(ctx, &s)
	cancel()
	if err != nil {
		reply.Fail(w, problemOf(err))
		return
	}
	at := map[int32]kgo.Offset{}
	for p, in := range spans {
		at[p] = kgo.NewOffset().At(in.to)
	}
	client, err := decompress.Open(c.open, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{s.topic: at}))
	if err != nil {
		reply.Fail(w, problemOf(err))
		return
	}
	defer client.Close()
	events := reply.NewEvents(w)
	defer events.Close()
	if err := events.Send("begin", struct{}{}); err != nil {
		return
	}
	if err := s.tail(r.Context(), client, events); err != nil && !errors.Is(err, context.Canceled) {
		_ = events.Send("problem", problemOf(err))
	}
}

// A Skipped is the number of records that a tail left out because of its rate limit.
type Skipped struct {
	Count int `json:"count"`
}

func (s *search) tail(ctx context.Context, client *decompress.Consumer, events *reply.Events) error {
	sent, skipped, since := 0, 0, time.Now()
	for {
		fetches := client.PollFetches(ctx)
		if err := fetchErr(fetches); err != nil {
			return err
		}
		if now := time.Now(); now.Sub(since) >= tailEvery {
			if skipped > 0 && events.Send("skipped", Skipped{skipped}) != nil {
				return nil
			}
			sent, skipped, since = 0, 0, now
		}
		for _, r := range fetches.Records() {
			switch {
			case sent >= tailMost:
				skipped++ // counted whether or not it matches
			case s.matches(r):
				sent++
				if events.Send("record", s.show(r)) != nil {
					return nil // the client has disconnected
				}
			}
		}
	}
}
