// SPDX-License-Identifier: Apache-2.0

// Package store keeps the state of a registry in sync with its topic, and writes changes to the topic.
//
// Registries that share a topic elect no leader among themselves. Before a registry serves a request, it reads the
// topic up to the end that the partition's leader reports. A deposed leader may report an outdated end; [Store.Sync]
// guards against that too. The file write.go explains how concurrent writes are serialized.
package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/encoding/subjects"
	"github.com/millrace/millrace/internal/kafka/topicreader"
	"github.com/millrace/millrace/internal/kafka/watchdog"
	"github.com/millrace/millrace/internal/sys/backoff"
)

const (
	followEvery = time.Second            // how often the topic is read while there are no requests
	readTimeout = 2 * time.Second        // how long a request waits for the topic before it is served from memory
	metadataAge = 250 * time.Millisecond // how soon a client may ask for a new leader again
)

// Config says where the topic is.
type Config struct {
	Client   []kgo.Opt
	Topic    string
	Replicas int16 // used if the topic is created; 0 means three, or less on a smaller cluster
	Timeout  time.Duration
	Logger   *slog.Logger
}

// A Store holds the registry's state in memory, and keeps it in sync with the topic. It must be closed.
type Store struct {
	// Skipped counts unreadable records, Written counts committed changes, and Retried counts failed attempts to write
	// a change.
	Skipped, Written, Retried atomic.Int64

	cfg       Config
	newClient watchdog.Opener
	reader    topicreader.Reader
	open      context.Context // ends with Close
	stop      context.CancelFunc
	running   sync.WaitGroup

	wake    chan struct{}
	next    atomic.Pointer[round]
	failure atomic.Pointer[error] // why the state may be behind the topic

	mu      sync.RWMutex
	state   *snapshot
	last    atomic.Int64 // the offset of the last record applied; set under mu
	end     atomic.Int64 // all offsets below it have been read
	awaited atomic.Int64 // the first offset of the change being committed, until it is read back; else none

	writeLock chan struct{} // held by the request that writes; guards the fields below
	producer  *kgo.Client   // nil until the first change, and after a failed attempt
}

// none stands for a missing offset.
const none = -1

// A snapshot is a state that is not modified while it has readers: new records are applied to a copy. A request can
// therefore parse and compare schemas without holding a lock.
type snapshot struct {
	*subjects.State
	readers atomic.Int32 // incremented only while holding Store.mu
}

// A round is one read of the topic to its end. It serves all requests that arrived before it began.
type round struct {
	done chan struct{}
	err  error
}

// Open creates the topic if it is missing, and reads it.
func Open(ctx context.Context, cfg Config) (*Store, error) {
	newClient := watchdog.Clients(cfg.Logger, append([]kgo.Opt{kgo.MetadataMinAge(metadataAge)}, cfg.Client...)...)
	client, err := newClient()
	if err != nil {
		return nil, fmt.Errorf("open a client: %w", err)
	}
	s := &Store{cfg: cfg, newClient: newClient, reader: topicreader.Reader{Client: client, Topic: cfg.Topic}, wake: make(chan struct{}, 1), writeLock: make(chan struct{}, 1)}
	s.last.Store(none)
	if err := s.load(ctx); err != nil {
		client.Close()
		return nil, err
	}
	s.open, s.stop = context.WithCancel(context.Background())
	s.next.Store(&round{done: make(chan struct{})})
	s.running.Go(s.follow)
	if _, err := s.Do(ctx, func(c *subjects.Change) error { c.KeepHighestIDs(); return nil }); err != nil {
		cfg.Logger.Warn("the ids of permanently deleted schemas could not be recorded as used", "err", err)
	}
	return s, nil
}

// Close cancels any write in flight, and closes the clients.
func (s *Store) Close() {
	s.stop()
	s.running.Wait()
	s.writeLock <- struct{}{}
	s.dropProducer()
	s.reader.Client.Close()
}

// Behind returns the reason why the state may lack records of the topic, or nil.
func (s *Store) Behind() error {
	if err := s.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Size counts subjects and versions.
func (s *Store) Size() (names, versions int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.state.Size()
}

// Do calls the function decide with a Change that is based on the current state, and writes the records that decide
// adds to the Change. If the state changes before the records are written, Do calls decide again. Do reports whether it
// has written records.
func (s *Store) Do(ctx context.Context, decide func(*subjects.Change) error) (written bool, err error) {
	s.refresh(ctx)
	d := &decision{decide: decide}
	if err := s.decide(d); err != nil || len(d.records) == 0 {
		return false, err
	}
	err = s.write(ctx, d)
	return err == nil && len(d.records) > 0, err
}

// Sync waits until every change that any registry acknowledged before the call is applied.
func (s *Store) Sync(ctx context.Context) error {
	if err := s.Behind(); err != nil {
		return err
	}
	short, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	for {
		end, err := topicreader.End(short, s.reader.Client, s.cfg.Topic, topicreader.LastStable)
		if err == nil {
			err = s.readUpTo(short, end)
		}
		if err == nil {
			return nil
		}
		if backoff.Sleep(short, 100*time.Millisecond) != nil {
			// The error is not wrapped, so that it is not reported as a timed-out write.
			return fmt.Errorf("read topic %s to its end within %v: %s", s.cfg.Topic, readTimeout, err.Error())
		}
	}
}

// refresh reads the topic, unless it is known to be unreachable.
func (s *Store) refresh(ctx context.Context) {
	if s.Behind() != nil {
		return
	}
	short, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if err := s.catchUp(short); errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		s.note(fmt.Errorf("read topic %s: no response within %v", s.cfg.Topic, readTimeout))
	}
}

// catchUp waits until all records committed before the call are applied.
func (s *Store) catchUp(ctx context.Context) error {
	r := s.next.Load()
	select {
	case s.wake <- struct{}{}:
	default:
	}
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *Store) follow() {
	tick := time.NewTicker(followEvery)
	defer tick.Stop()
	var err error
	for {
		select {
		case <-s.open.Done():
			return
		case <-s.wake:
		case <-tick.C:
		}
		r := s.next.Swap(&round{done: make(chan struct{})})
		for range 2 { // the first attempt may hit a closed connection, or a leader that has moved
			if errors.Is(err, topicreader.ErrLost) {
				break
			}
			if err = s.read(s.open); err == nil {
				break
			}
		}
		s.note(err)
		r.err = err
		close(r.done)
	}
}

// note records whether the topic can be read, and logs when that changes.
func (s *Store) note(err error) {
	before := s.Behind()
	s.failure.Store(&err)
	switch {
	case s.open.Err() != nil:
	case errors.Is(err, topicreader.ErrLost) && !errors.Is(before, topicreader.ErrLost):
		s.cfg.Logger.Error("the registry's topic has lost records: save the schemas by GET /schemas, then restart", "err", err)
	case err != nil && before == nil:
		s.cfg.Logger.Warn("the registry's topic is unreachable: known schemas are served from memory", "err", err)
	case err == nil && before != nil:
		s.cfg.Logger.Info("the registry's topic is reachable again")
	}
}

func (s *Store) read(ctx context.Context) error {
	news, err := s.reader.Read(ctx)
	if err != nil {
		return err
	}
	if news.Whole || len(news.Records) > 0 {
		s.apply(news)
	}
	s.end.Store(news.End)
	return nil
}

func (s *Store) apply(news topicreader.News) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if news.Whole {
		s.state = &snapshot{State: subjects.New()}
	} else if s.state.readers.Load() > 0 {
		s.state = &snapshot{State: s.state.Clone()}
	}
	for _, r := range news.Records {
		if err := s.state.Apply(subjects.Record{Key: r.Key, Value: r.Value}, r.Timestamp.UnixMilli()); err != nil {
			s.Skipped.Add(1)
			s.cfg.Logger.Warn("skipping a record of the registry's topic", "topic", s.cfg.Topic, "offset", r.Offset, "err", err)
		}
		s.last.Store(r.Offset)
		s.awaited.CompareAndSwap(r.Offset, none)
	}
}
