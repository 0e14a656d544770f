// SPDX-License-Identifier: Apache-2.0

package query

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/query/internal/fanout"
)

// watchEvery is the interval at which a feed notifies the owners of tasks that they are watched.
const watchEvery = 3 * time.Second

var feedLimits = fanout.Limits{Recent: 8 << 20, Waiting: 4 << 20}

// A feed reads a store's changelog once for all watches of that store on an instance, and makes the store's tasks
// commit early. The first watch starts the feed. The last watch stops it and waits for its goroutines.
type feed struct {
	*fanout.Fanout
	source  *source
	log     *changelog
	ctx     context.Context // its cause ends the watches
	stop    context.CancelCauseFunc
	running sync.WaitGroup
	grown   chan struct{} // signals that partitions were added

	watches int // guarded by source.feedMu
}

// openFeed returns the store's feed. If the feed does not read a partition yet, it starts at the given offset.
func (s *source) openFeed(codec statestore.Readable, from changelogs) (*feed, error) {
	s.feedMu.Lock()
	defer s.feedMu.Unlock()
	f := s.feed
	if f == nil || f.ctx.Err() != nil {
		log, err := s.openChangelog(nil, time.Now())
		if err != nil {
			return nil, err
		}
		log.prompt = true
		f = &feed{Fanout: fanout.New(keyOf(codec), feedLimits), source: s, log: log, grown: make(chan struct{}, 1)}
		f.ctx, f.stop = context.WithCancelCause(context.Background())
		f.running.Go(func() { f.stop(f.read()) })
		f.running.Go(func() { f.stop(f.notifyOwners()) })
		s.feed = f
	}
	f.watches++
	if added := f.Cover(from); len(added) > 0 {
		f.log.add(added)
		select {
		case f.grown <- struct{}{}:
		default:
		}
	}
	return f, nil
}

// close is called by each watch that has opened the feed.
func (f *feed) close() {
	s := f.source
	s.feedMu.Lock()
	f.watches--
	last := f.watches == 0
	if last && s.feed == f {
		s.feed = nil
	}
	s.feedMu.Unlock()
	if last {
		f.stop(nil)
		f.running.Wait()
		f.log.client.Close()
	}
}

// keyOf returns a function that extracts a row's encoded key from the key of a changelog record.
func keyOf(codec statestore.Readable) func(record []byte) ([]byte, bool, error) {
	placeOf := codec.Places(statestore.Span{From: math.MinInt64, To: math.MaxInt64})
	return func(record []byte) ([]byte, bool, error) {
		place, ok, err := placeOf(record)
		if err != nil || !ok {
			return nil, false, err
		}
		key, _, _, err := codec.Split(place)
		return key, err == nil, err
	}
}

func (f *feed) read() error {
	for {
		batches, err := f.log.poll(f.ctx)
		if err == nil {
			err = f.Add(batches)
		}
		if err != nil {
			return err
		}
	}
}

// notifyOwners periodically asks the owners of the tasks to commit early, until the feed or the application ends.
func (f *feed) notifyOwners() error {
	s := f.source
	again := time.NewTicker(watchEvery)
	defer again.Stop()
	for {
		select {
		case <-f.grown:
		case <-again.C:
		case <-s.app.Done():
			return s.ended()
		case <-f.ctx.Done():
			return nil
		}
		remote := map[string][]assign.TaskID{}
		var here []assign.TaskID
		for _, partition := range f.Covered() {
			id := s.task(partition)
			if _, err := s.app.Part(id); err == nil {
				here = append(here, id)
			} else if owner, err := s.owner(id, err); err == nil {
				remote[owner] = append(remote[owner], id)
			}
		}
		s.app.Watch(here)
		for owner, tasks := range remote {
			ctx, cancel := context.WithTimeout(f.ctx, watchEvery) // an owner that hangs must not block the others
			// A failure is retried soon; until then, changes arrive with the regular commits.
			_ = s.peers.watch(ctx, owner, tasks)
			cancel()
		}
	}
}
