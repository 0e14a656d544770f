// SPDX-License-Identifier: Apache-2.0

// Package pebble is a storage backend that keeps stores on disk in Pebble, an LSM tree written in Go. It needs no cgo.
//
//	cfg.Stores = pebble.At("/var/lib/app/state")
//
// Each task has one database, in which each store has its own key prefix. There is no write-ahead log, because the
// changelog serves as one: after a crash, the database has the data of its last flush. All stores of a task share one
// tree, so they are consistent with each other.
//
// In a program built with cgo, Pebble allocates its cache and memtables with malloc. The advice on tuning malloc in
// package rocksdb then applies here too.
//
// Pebble handles two failures itself: writes block while the disk is full, and the process exits if the manifest cannot
// be written.
package pebble

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/statestore/storedir"
	"github.com/millrace/millrace/state"
)

const kind = "pebble"

// An Option configures the backend. By default, the application's memory limit determines the sizes of the block cache
// and the memtables. If you pass an option for either size, the other one gets its fixed default.
type Option interface{ apply(*backend) }

type option func(*backend)

func (o option) apply(b *backend) { o(b) }

// BlockCache sets the size in bytes of the block cache that all databases of the backend share. Default: a share of the
// application's memory limit, or else 64 MiB.
func BlockCache(bytes int64) Option {
	return option(func(b *backend) { b.cacheBytes, b.chosen = bytes, true })
}

// WriteBuffer sets the size in bytes of a task's memtable, which collects writes before they go to a file. Default: a
// share of the application's memory limit, or else 16 MiB.
func WriteBuffer(bytes int64) Option {
	return option(func(b *backend) { b.memtableBytes, b.chosen = bytes, true })
}

// budgetLimits derives the sizes of the block cache and the memtables from b. Pebble counts memtables as part of the
// block cache, so the cache gets the budget of both, minus an allowance for the fragmentation of malloc. One memtable
// gets at most a sixteenth of the budget for memtables.
func budgetLimits(b *statestore.Budget) Option {
	return option(func(to *backend) {
		to.cacheBytes = (b.BlockCache() + b.WriteBuffers()) / 8 * 5
		to.memtableBytes = min(max(b.WriteBuffers()/16, 256<<10), 16<<20)
		to.chosen = true
	})
}

// At returns a backend that keeps its databases in subdirectories of dir. It does not access the disk until a task
// opens its stores.
func At(dir string, opts ...Option) state.Backend {
	b := &backend{root: storedir.At(dir, kind), cacheBytes: 64 << 20, memtableBytes: 16 << 20}
	for _, o := range opts {
		o.apply(b)
	}
	return b
}

type backend struct {
	root                      *storedir.Root
	cacheBytes, memtableBytes int64
	chosen                    bool // options have set the sizes, so UseBudget does not change them

	mu    sync.Mutex
	cache *pebble.Cache // created by the first Open
}

func (b *backend) String() string { return kind }
func (b *backend) Dir() string    { return b.root.Dir() }

// UseBudget implements [statestore.Budgeted].
func (b *backend) UseBudget(to *statestore.Budget, dbs int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cache == nil && !b.chosen {
		budgetLimits(to).apply(b)
		// Each DB has two memtables: one is flushed while the other fills.
		b.memtableBytes = min(b.memtableBytes, max(to.WriteBuffers()/2/int64(max(dbs, 1)), 128<<10))
	}
}

// blocks returns the block cache that all DBs share.
func (b *backend) blocks() *pebble.Cache {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cache == nil {
		b.cache = pebble.NewCache(b.cacheBytes)
	}
	return b.cache
}

func (b *backend) Open(path string) (statestore.DB, error) {
	full, err := b.root.Take(path)
	if err != nil {
		return nil, fmt.Errorf("open pebble: %w", err)
	}
	db, err := openDB(vfs.Default, full, b)
	if err != nil {
		b.root.Leave(path)
		return nil, fmt.Errorf("open pebble %s: %w", full, err)
	}
	db.left = func() { b.root.Leave(path) }
	b.root.Opened(path, db)
	return db, nil
}

func (b *backend) SetAside(path, cause string) error { return b.root.SetAside(path, cause) }

func (b *backend) Close() error {
	err := b.root.Close() // this closes all DBs
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cache != nil {
		b.cache.Unref()
		b.cache = nil
	}
	return err
}

// openDB opens the DB in the given directory of fsys.
func openDB(fsys vfs.FS, full string, b *backend) (*db, error) {
	d := &db{dir: full, fs: fsys, flushed: make(chan error, 1), bases: map[string]*base{}}
	if err := d.prepareDir(); err != nil {
		return nil, err
	}
	opts := &pebble.Options{
		FS:                          bufferedTables{fsys},
		Cache:                       b.blocks(),
		DisableWAL:                  true,
		FormatMajorVersion:          format,
		MemTableSize:                uint64(b.memtableBytes),
		MemTableStopWritesThreshold: 4,
		L0CompactionThreshold:       2 * lazyTables, // Pebble counts each overlapping table twice
		L0StopWritesThreshold:       24,
		Logger:                      quiet{},
		EventListener: &pebble.EventListener{
			// The read that finds corruption returns an error. The default handler would exit the process.
			DataCorruption: func(pebble.DataCorruptionInfo) {},
			FlushEnd:       d.flushEnd,
		},
	}
	// The default scheduler wakes ten times a second in each DB, to see whether more compactions may run at once. That
	// is wasted here, because the limit never changes.
	opts.Experimental.CompactionScheduler = pebble.NewConcurrencyLimitSchedulerWithNoPeriodicGrantingForTest()
	d.setLevels(opts)
	d.opts = opts
	p, err := pebble.Open(full, opts)
	if err != nil {
		return nil, classify(err)
	}
	d.p = p
	d.measure()
	if err := d.readDirectory(); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return d, nil
}

// classify wraps ErrUnusable around the errors that a rebuild fixes: corruption and missing files.
func classify(err error) error {
	if pebble.IsCorruptionError(err) || errors.Is(err, fs.ErrNotExist) || os.IsNotExist(err) {
		return fmt.Errorf("%w: %w", statestore.ErrUnusable, err)
	}
	return err
}

// loadFile returns the path of the temporary table that a bulk load writes before the DB ingests it.
func (d *db) loadFile(number uint32) string {
	return filepath.Join(d.dir, fmt.Sprintf("load-%d.tmp", number))
}

// prepareDir creates the directory if it is missing, and removes the temporary tables that a crash has left.
func (d *db) prepareDir() error {
	files, err := d.fs.List(d.dir)
	if errors.Is(err, fs.ErrNotExist) {
		err = d.fs.MkdirAll(d.dir, 0o700)
	}
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(files, func(name string) bool { return name != storedir.KindFile }) {
		return d.markFormat()
	}
	for _, file := range files {
		if ok, _ := filepath.Match("load-*.tmp", file); ok {
			err = errors.Join(err, d.fs.Remove(filepath.Join(d.dir, file)))
		}
	}
	return err
}

// quiet discards Pebble's log. Failures are also returned as errors.
type quiet struct{}

func (quiet) Infof(string, ...any)  {}
func (quiet) Errorf(string, ...any) {}

// Fatalf must not return, because Pebble is unusable afterwards.
func (quiet) Fatalf(format string, args ...any) { panic("pebble: " + fmt.Sprintf(format, args...)) }
