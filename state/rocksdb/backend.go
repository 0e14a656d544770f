// SPDX-License-Identifier: Apache-2.0

// Package rocksdb is a storage backend that keeps stores on disk in RocksDB. It needs cgo, the RocksDB library, and the
// build tags rocksdb and grocksdb_clean_link. Without the tags, opening a store fails with [ErrNotBuilt].
//
//	cfg.Stores = rocksdb.At("/var/lib/app/state")
//
// Each task has one database, with one column family for each store. There is no write-ahead log, because the changelog
// serves as one. Column families are flushed separately, so after a crash two stores of a task may be at different
// positions. Each store records its own changelog position atomically with its data, and is restored from there.
//
// # Memory
//
// All databases of a backend share one cache. Their memtables, and the indexes and filters of their tables, count
// toward its size. Outside the cache are about 100 KiB per database, the working memory of flushes and compactions (two
// at a time, a few MiB each), and the freed memory that malloc retains.
//
// With glibc, that retained memory grows with the number of threads, so millrace.Main tunes malloc. A program that does
// not use Main should run with MALLOC_ARENA_MAX=1, MALLOC_MMAP_THRESHOLD_=32768 and MALLOC_TRIM_THRESHOLD_=1048576 in
// its environment.
package rocksdb

import (
	"errors"
	"fmt"
	"sync"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/statestore/storedir"
	"github.com/millrace/millrace/state"
)

const kind = "rocksdb"

// ErrNotBuilt is wrapped by the error for opening a store in a program that was built without RocksDB.
var ErrNotBuilt = errors.New("this program was built without RocksDB (build with -tags rocksdb,grocksdb_clean_link, or use Pebble)")

// Built reports whether RocksDB is compiled in.
const Built = built

// An Option configures the backend. By default, the application's memory limit determines the sizes of the block cache
// and the memtables. If you pass an option for either size, the other one gets its fixed default.
type Option interface{ apply(*limits) }

type option func(*limits)

func (o option) apply(l *limits) { o(l) }

// limits are the memory that all DBs of a backend share, in bytes.
type limits struct {
	blockCache, writeBuffers int64

	dbs    int64 // number of DBs that share them, or 0 if unknown
	chosen bool  // options have set the limits, so UseBudget does not change them
}

// memtable returns the size in bytes of one store's memtable. Each memtable allocates structures in proportion to that
// size at its first write, so with many DBs it must be small.
func (l *limits) memtable() int64 {
	share := 4 * l.writeBuffers / max(l.dbs, 1) // four times an equal share, since some DBs are busier than others
	return min(max(min(share, l.writeBuffers/2), 1<<20), 64<<20)
}

// arenaBlock returns how many bytes a memtable allocates at once.
func (l *limits) arenaBlock() int64 { return min(max(l.memtable()/16, 64<<10), 256<<10) }

// shardBits returns log2 of the number of cache shards. The filter of a large table must fit well into one shard.
func (l *limits) shardBits() int {
	bits := 0
	for bits < 6 && (l.blockCache+l.writeBuffers)>>(bits+1) >= 16<<20 {
		bits++
	}
	return bits
}

// BlockCache sets the size in bytes of the block cache that all databases of the backend share. It also holds the
// indexes and filters of tables, and grows by the memory that memtables leave unused. Default: a share of the
// application's memory limit, or else 64 MiB.
func BlockCache(bytes int64) Option {
	return option(func(l *limits) { l.blockCache, l.chosen = bytes, true })
}

// WriteBuffers sets the total size in bytes of the memtables of all databases, which collect writes before they go to
// files. Default: a share of the application's memory limit, or else 128 MiB.
func WriteBuffers(bytes int64) Option {
	return option(func(l *limits) { l.writeBuffers, l.chosen = bytes, true })
}

// budgetLimits derives the sizes of the block cache and the memtables from b. It allows for the fragmentation of
// malloc, which can take as much memory as the cached blocks.
func budgetLimits(b *statestore.Budget) Option {
	return option(func(l *limits) {
		l.blockCache, l.writeBuffers, l.chosen = b.BlockCache()/2, b.WriteBuffers()/4*3, true
	})
}

// At returns a backend that keeps its databases in subdirectories of dir. It does not access the disk until a task
// opens its stores.
func At(dir string, opts ...Option) state.Backend {
	b := &backend{root: storedir.At(dir, kind), limits: limits{blockCache: 64 << 20, writeBuffers: 128 << 20}}
	for _, o := range opts {
		o.apply(&b.limits)
	}
	return b
}

type backend struct {
	root   *storedir.Root
	limits limits

	mu     sync.Mutex
	shared *shared // made by the first Open
}

func (b *backend) String() string { return kind }
func (b *backend) Dir() string    { return b.root.Dir() }

// UseBudget implements [statestore.Budgeted].
func (b *backend) UseBudget(to *statestore.Budget, dbs int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.shared == nil && !b.limits.chosen {
		budgetLimits(to).apply(&b.limits)
		b.limits.dbs = int64(dbs)
	}
}

func (b *backend) Open(path string) (statestore.DB, error) { return b.OpenFor(path, nil) }

// OpenFor implements [statestore.Informed]. Creating all column families at open is cheaper, because RocksDB writes and
// parses its options file at each open, and again for each family that is created later.
func (b *backend) OpenFor(path string, stores []string) (statestore.DB, error) {
	if !Built {
		return nil, fmt.Errorf("open rocksdb: %w", ErrNotBuilt)
	}
	full, err := b.root.Take(path)
	if err != nil {
		return nil, fmt.Errorf("open rocksdb: %w", err)
	}
	b.mu.Lock()
	if b.shared == nil {
		b.shared = newShared(b.limits)
	}
	s := b.shared
	b.mu.Unlock()
	db, err := openDB(full, stores, s, func() { b.root.Leave(path) })
	if err != nil {
		b.root.Leave(path)
		return nil, fmt.Errorf("open rocksdb %s: %w", full, err)
	}
	b.root.Opened(path, db)
	return db, nil
}

func (b *backend) SetAside(path, cause string) error { return b.root.SetAside(path, cause) }

func (b *backend) Close() error {
	err := b.root.Close() // this closes all DBs
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.shared != nil {
		b.shared.destroy()
		b.shared = nil
	}
	return err
}
