// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/metrics"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// recentBytes is the size of the cache of recent batches: two batches of 1 KiB for each of 2000 partitions.
const recentBytes = 4 << 20

// Errors of the registry. Each maps to a Kafka error code.
var (
	ErrExists     = errors.New("topic exists")
	ErrUnknown    = errors.New("unknown topic")
	ErrInvalid    = errors.New("invalid topic name") // or a name that the operation does not allow
	ErrPartitions = errors.New("invalid number of partitions")
)

// Config configures a registry. All fields are required.
type Config struct {
	FS   vfs.FS
	Dir  string // the broker's data directory
	Meta *meta.Store
	Node int32 // this broker's id

	Cluster         bool          // Meta is a cluster's metadata
	DefaultReplicas int           // of a topic, capped at the number of brokers
	ReplicaLag      time.Duration // see [isr.Config]

	MaxPartitions   int // of all topics together
	MaxOpenSegments int // see [seglog.Handles]
	MaxBatchBytes   int // of a stored batch, regardless of the current max.message.bytes
	Flush           seglog.FlushPolicy
	Static          map[string]string // the configs that the broker was started with: see [Configs.Defaults]

	// SyncUnreplicated gives partitions with one replica [seglog.FlushBatch], whatever Flush says.
	SyncUnreplicated bool

	Metrics *metrics.Topics
	OnFlush func(took time.Duration, err error) // see [seglog.Config]
	Logger  *slog.Logger
}

// A Registry holds the open topics. It is safe for concurrent use.
//
// It makes one change at a time, in this order: directories and logs, then the metadata record, then the maps. If the
// process dies before the record is durable, the change has not happened.
type Registry struct {
	ClusterID string          // never changes
	Configs   *Configs        // of the broker, its topics and groups
	Handles   *seglog.Handles // the open files of all logs
	Recent    *seglog.Recent  // cache of their last short batches

	News *Waiter // woken when the result of [Registry.Report] or the roles of partitions may have changed

	cfg Config
	log *slog.Logger

	changes changeLock
	meta    *meta.Store

	// roles is held while partitions are replaced, including during I/O.
	roles    sync.Mutex
	closed   bool                      // guarded by roles
	applied  atomic.Int64              // the metadata offset that the partitions have applied
	fault    atomic.Pointer[time.Time] // time of the last failed disk write
	online   time.Time                 // owned by Report: when the delay for the next leaderless warning began
	reopened time.Time                 // owned by Report: when it last tried to reopen logs

	repairs repairs

	mu     sync.RWMutex
	byName map[string]*Topic
	byID   map[ID]*Topic
	count  int // partitions of all topics

	version atomic.Uint64 // counts the changes of both maps and of the topics' partitions

	revision  atomic.Uint64
	unsettled unsettled
}

// Open removes directories that belong to no topic, and opens all logs.
func Open(ctx context.Context, cfg Config) (*Registry, error) {
	r := &Registry{
		cfg: cfg, log: cfg.Logger, meta: cfg.Meta, ClusterID: cfg.Meta.Image().ClusterID,
		News:    NewWaiter(),
		changes: make(changeLock, 1),
		Handles: seglog.NewHandles(cfg.MaxOpenSegments), Recent: seglog.NewRecent(recentBytes),
		byName: make(map[string]*Topic), byID: make(map[ID]*Topic),
		repairs: repairs{open: make(map[meta.PartitionID]*repair)},
	}
	r.Configs = newConfigs(cfg, r.changes, &r.roles, r)
	if err := r.removeLeftOvers(); err != nil {
		return nil, err
	}
	if err := r.openAll(ctx); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// CheckDir returns an error if a data directory has logs but no metadata file. The file was lost in that case, and
// [Open] would delete the logs as leftovers.
func CheckDir(fsys vfs.FS, dir string, member bool) error {
	if _, err := fsys.Stat(filepath.Join(dir, meta.FileName)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	logs := filepath.Join(dir, topicsDirName)
	entries, err := fsys.ReadDir(logs)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read %s: %w", logs, err)
	}
	if len(entries) == 0 {
		return nil
	}
	remedy := "restore it, or start in another directory"
	if member { // a backup of the file would lack later Raft votes
		remedy = "a member of a cluster must not restore it; with an empty data directory the broker copies all data from the other brokers"
	}
	return fmt.Errorf("%s holds topics, but the file %q beside it is missing: %s", logs, meta.FileName, remedy)
}

// ClosedLogs returns how many logs of a data directory are unchanged since a clean stop, and the sum of their end
// offsets.
func ClosedLogs(fsys vfs.FS, dir string) (n int, ends int64) {
	all, _ := fsys.ReadDir(filepath.Join(dir, topicsDirName))
	for _, t := range all {
		logs, _ := fsys.ReadDir(filepath.Join(dir, topicsDirName, t.Name()))
		for _, l := range logs {
			if strings.HasSuffix(l.Name(), asideSuffix) {
				continue
			}
			if end, ok := seglog.ClosedAt(fsys, filepath.Join(dir, topicsDirName, t.Name(), l.Name())); ok {
				n, ends = n+1, ends+end
			}
		}
	}
	return n, ends
}

const topicsDirName = "topics"

func (r *Registry) topicsDir() string     { return filepath.Join(r.cfg.Dir, topicsDirName) }
func (r *Registry) topicDir(id ID) string { return filepath.Join(r.topicsDir(), id.String()) }

func (r *Registry) partitionDir(id ID, index int) string {
	return filepath.Join(r.topicDir(id), strconv.Itoa(index))
}

// removeLeftOvers removes the directories of topics whose creation or deletion was interrupted.
func (r *Registry) removeLeftOvers() error {
	dir := r.topicsDir()
	if err := r.cfg.FS.MkdirAll(dir, vfs.PrivateDir); err != nil {
		return fmt.Errorf("make %s: %w", dir, err)
	}
	entries, err := r.cfg.FS.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read %s: %w", dir, err)
	}
	m := r.meta.Image()
	for _, e := range entries {
		var id ID
		if id.UnmarshalText([]byte(e.Name())) != nil || m.HasTopic(id) && !r.cfg.Cluster {
			continue
		}
		if m.HasTopic(id) {
			if err := r.removeMoved(m, id); err != nil {
				return fmt.Errorf("remove left-over replicas: %w", err)
			}
			continue
		}
		r.log.Info("removing the directory of a topic that does not exist", "topic_id", e.Name())
		if err := r.cfg.FS.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
			return fmt.Errorf("remove left-over topic: %w", err)
		}
	}
	return r.cfg.FS.SyncDir(r.cfg.Dir)
}

// Version returns a number that grows when topics or partitions are added or deleted. Code that caches the topics must
// call Version before it reads them, so that an outdated cache never looks current.
func (r *Registry) Version() uint64 { return r.version.Load() }

// Revision returns a number that grows when partitions of a cluster may have changed without a request: by a metadata
// change, retention, or the replacement of a [Partition]. Code that skips idle partitions must then examine them all.
func (r *Registry) Revision() uint64 { return r.revision.Load() }

// publish makes t visible to requests, with parts as its partitions.
func (r *Registry) publish(t *Topic, parts []*Partition) {
	if t.Metrics == nil {
		t.Metrics = r.cfg.Metrics.Add(t.Name)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	old := t.Partitions()
	t.parts.Store(&parts)
	if len(parts) != len(old) {
		r.count += len(parts) - len(old)
		r.byName[t.Name], r.byID[t.ID] = t, t
		r.version.Add(1)
	}
	for i, p := range parts {
		if (i >= len(old) || p != old[i]) && p.Damage() != nil {
			r.notice(t.ID, p.Index)
		}
	}
	for i, p := range old {
		if p != parts[i] {
			close(p.replaced)
		}
	}
	r.revision.Add(1)
	r.News.Signal()
}

// Named returns the topic, or nil.
func (r *Registry) Named(name string) *Topic {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.byName[name]
}

// WithID returns the topic, or nil.
func (r *Registry) WithID(id ID) *Topic {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.byID[id]
}

// All returns all topics, sorted by name.
func (r *Registry) All() []*Topic {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.SortedFunc(maps.Values(r.byName), func(a, b *Topic) int {
		if a.Name < b.Name {
			return -1
		}
		return 1
	})
}

// PartitionCount returns the number of partitions of all topics.
func (r *Registry) PartitionCount() int {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.count
}

// Partitions returns the partitions of all topics, sorted by name and index.
func (r *Registry) Partitions() iter.Seq[*Partition] {
	return func(yield func(*Partition) bool) {
		for _, t := range r.All() {
			for _, p := range t.Partitions() {
				if !yield(p) {
					return
				}
			}
		}
	}
}

// Close flushes and closes all logs.
func (r *Registry) Close() error {
	r.roles.Lock()
	defer r.roles.Unlock()
	r.closed = true
	return closeLogs(slices.Collect(r.Partitions()))
}
