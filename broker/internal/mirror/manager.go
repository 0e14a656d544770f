// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker/internal/acls"
	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/broker/mirrors"
	"github.com/millrace/millrace/internal/kafka/watchdog"
)

const (
	tick           = 250 * time.Millisecond // the time between two checks of this broker's own state
	retryPause     = time.Second
	callTimeout    = time.Minute      // the time limit of one operation against the source
	prepareTimeout = 10 * time.Second // see [Manager.Prepare]
)

// Config configures a manager.
type Config struct {
	Topics *topics.Registry
	Meta   *meta.Store
	ACLs   *acls.Store // where ACLs are copied to; if nil, none are copied
	Leads  func() bool // true on the one broker that copies topics, configs, ACLs and offsets

	Source, Local              []kgo.Opt // client options; a nil Source copies nothing
	SelectTopics, SelectGroups *regexp.Regexp
	Interval                   time.Duration // between two polls of the source's topics, ACLs and groups
	Logger                     *slog.Logger
}

// A Manager does this broker's work for all mirror topics. It is safe for concurrent use.
type Manager struct {
	cfg    Config
	log    *slog.Logger
	source *kgo.Client // the client of the source cluster; nil if there is no source
	local  *kgo.Client // the client of this cluster; nil if there is neither a source nor a mirror topic

	copied, missed atomic.Int64 // bytes copied, and offsets that the source deleted before they were copied

	mu        sync.Mutex
	cursors   map[*topics.Partition]*cursor // of the partitions that this broker leads
	fetching  map[int32]bool                // the source's brokers that have a fetcher
	pollErr   string                        // error of the last poll of the source
	topicErrs map[string]string             // that poll's errors by topic; only the polling goroutine replaces the map

	commits map[groupPartition]commit // owned by the polling goroutine
}

// New returns a manager, which must be closed.
func New(cfg Config) (_ *Manager, err error) {
	m := &Manager{
		cfg: cfg, log: cfg.Logger,
		cursors: make(map[*topics.Partition]*cursor), fetching: make(map[int32]bool), commits: make(map[groupPartition]commit),
	}
	if cfg.Source != nil {
		if m.source, err = newClient(cfg.Source); err != nil {
			return nil, fmt.Errorf("the mirror's source: %w", err)
		}
	}
	return m, nil
}

// newClient returns a client with few retries, because the manager retries every operation itself.
func newClient(opts []kgo.Opt) (*kgo.Client, error) {
	return watchdog.Clients(nil, append([]kgo.Opt{kgo.ClientID("millrace-mirror"), kgo.RequestRetries(2), kgo.DisableClientMetrics()}, opts...)...)()
}

// Close closes the client of the source, after [Manager.Run] has returned.
func (m *Manager) Close() {
	if m.source != nil {
		m.source.Close()
	}
}

// Prepare creates the mirror topics if there are none yet, so that the program's own clients cannot take their names
// first. It waits at most prepareTimeout for the source.
func (m *Manager) Prepare(ctx context.Context) {
	if m.source == nil || len(m.topicsIn(anyState)) > 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	_, err := m.followTopics(ctx)
	m.notePoll(err)
}

// Run mirrors until ctx ends.
func (m *Manager) Run(ctx context.Context) {
	if m.source == nil && !m.awaitMirrorTopic(ctx) {
		return
	}
	var err error
	if m.local, err = newClient(m.cfg.Local); err != nil {
		m.log.Error("the mirror has no client of its own cluster", "err", err)
		return
	}
	defer m.local.Close()
	var wg sync.WaitGroup
	defer wg.Wait()
	if m.source != nil {
		wg.Go(func() { repeat(ctx, func() { m.route(ctx, &wg) }) })
		wg.Go(func() { m.watchSource(ctx) })
	}
	repeat(ctx, func() { m.advancePromotions(ctx) }) // separate, so that a hanging source cannot block a promotion
}

// awaitMirrorTopic blocks until the cluster has a mirror topic, and reports false if ctx ends first.
func (m *Manager) awaitMirrorTopic(ctx context.Context) bool {
	found := topics.NewWaiter()
	m.cfg.Meta.Watch(func(image *meta.Image, records []meta.Record) {
		note := func(t meta.Topic) {
			if t.Configs[mirrors.StateConfig] != "" {
				found.Signal()
			}
		}
		if records == nil {
			for t := range image.Topics.All() {
				note(t)
			}
		}
		for _, r := range records {
			if t, ok := r.(meta.Topic); ok {
				note(t)
			}
		}
	})
	select {
	case <-found.Wake:
		return true
	case <-ctx.Done():
		return false
	}
}

func repeat(ctx context.Context, fn func()) {
	for fn(); machine.Pause(ctx, tick); {
		fn()
	}
}

func anyState(s mirrors.State) bool { return s != "" }

func is(want mirrors.State) func(mirrors.State) bool {
	return func(s mirrors.State) bool { return s == want }
}

// topicsIn returns the topics whose mirror state satisfies the predicate, sorted by name.
func (m *Manager) topicsIn(fits func(mirrors.State) bool) []*topics.Topic {
	return slices.DeleteFunc(m.cfg.Topics.All(), func(t *topics.Topic) bool { return !fits(t.Config().Mirror) })
}

func names(all []*topics.Topic) (names []string) {
	for _, t := range all {
		names = append(names, t.Name)
	}
	return names
}

// change edits the configs of a mirror topic, provided that the topic's current state satisfies the predicate. It does
// nothing if the topic has been replaced by another of the same name.
func (m *Manager) change(ctx context.Context, t *topics.Topic, fits func(mirrors.State) bool, edit func(set map[string]string)) error {
	return m.cfg.Topics.Configs.ChangeTopic(ctx, t.Name, func(old map[string]string) (map[string]string, error) {
		if !fits(mirrors.State(old[mirrors.StateConfig])) || m.cfg.Topics.Named(t.Name) != t {
			return nil, topics.ErrNotCopying
		}
		set := maps.Clone(old)
		edit(set)
		return set, nil
	}, false)
}

// stop stops mirroring a topic whose source has diverged. The topic keeps its records.
func (m *Manager) stop(ctx context.Context, t *topics.Topic, reason error) {
	err := m.change(ctx, t, mirrors.State.Copies, func(set map[string]string) {
		set[mirrors.StateConfig], set[mirrors.ReasonConfig] = string(mirrors.Stopped), reason.Error()
	})
	if err == nil { // after an error, the partition detects the divergence again and retries
		m.log.Error("a mirror topic is stopped and keeps its records: promote it with --force, or delete it to copy it again",
			"topic", t.Name, "reason", reason)
	}
}
