// SPDX-License-Identifier: Apache-2.0

//go:build rocksdb && cgo

package rocksdb

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/linxGnu/grocksdb"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/statestore/gate"
)

const built = true

// shared holds the resources that all DBs of a backend share.
type shared struct {
	cache   *grocksdb.Cache
	buffers *grocksdb.WriteBufferManager
	// maxBuffers is the total size of the memtables at which writers wait for a flush. Memtables count toward the
	// cache's size, and this limit leaves half of the block cache for blocks.
	maxBuffers int64
	memtable   int64

	table  *grocksdb.BlockBasedTableOptions
	opts   *grocksdb.Options
	large  *grocksdb.Options // like opts, for opening a DB with at least manyTables tables
	unused *grocksdb.Options // for the default column family, which no store uses
	plain  *grocksdb.Options // for plain tables: see writeTable
	env    *grocksdb.EnvOptions
	read   *grocksdb.ReadOptions
	pass   *grocksdb.ReadOptions // like read, but does not fill the block cache
	write  *grocksdb.WriteOptions
	flush  *grocksdb.FlushOptions
	ingest *grocksdb.IngestExternalFileOptions
}

const (
	// formatVersion keeps the stored format from changing with RocksDB's default.
	formatVersion = 6
	levels        = 7
	filterBits    = 10 // per key
	// readaheadBytes is how much a compaction reads at once from each input.
	readaheadBytes = 256 << 10
	// partitionBytes is the size of the partitions of filters and indexes. It is below malloc's mmap threshold.
	partitionBytes = 24 << 10
	// A DB with at least manyTables tables is opened by tableOpeners threads. For a smaller DB, the threads would make
	// opening about 50% slower, because RocksDB starts them all for each column family, even an empty one.
	manyTables, tableOpeners = 32, 16
)

func newShared(l limits) *shared {
	cache := newCache(l)
	s := &shared{
		cache: cache,
		// Memtables are charged to the cache, which evicts blocks for them, so the sum is bounded.
		buffers:    grocksdb.NewWriteBufferManagerWithCache(int(l.writeBuffers), cache, false),
		maxBuffers: l.writeBuffers + l.blockCache/2,
		memtable:   l.memtable(),
		table:      grocksdb.NewDefaultBlockBasedTableOptions(),
		opts:       grocksdb.NewDefaultOptions(),
		unused:     grocksdb.NewDefaultOptions(),
		plain:      plainOptions(),
		env:        grocksdb.NewDefaultEnvOptions(),
		read:       grocksdb.NewDefaultReadOptions(),
		pass:       grocksdb.NewDefaultReadOptions(),
		write:      grocksdb.NewDefaultWriteOptions(),
		flush:      grocksdb.NewDefaultFlushOptions(),
		ingest:     grocksdb.NewDefaultIngestExternalFileOptions(),
	}
	s.setTable()
	s.setOptions(l)
	s.large = s.opts.Clone()
	s.large.SetMaxFileOpeningThreads(tableOpeners)
	s.unused.SetWriteBufferManager(s.buffers)
	s.unused.SetBlockBasedTableFactory(s.table)
	s.pass.SetFillCache(false)
	s.write.DisableWAL(true)
	s.ingest.SetMoveFiles(true)
	return s
}

// newCache creates the block cache, to which memtables are charged too. A read never fails because the cache is full:
// blocks in use may briefly exceed its capacity.
func newCache(l limits) *grocksdb.Cache {
	opts := grocksdb.NewLRUCacheOptions()
	defer opts.Destroy()
	opts.SetCapacity(uint(l.blockCache + l.writeBuffers))
	opts.SetNumShardBits(l.shardBits())
	return grocksdb.NewLRUCacheWithOptions(opts)
}

func (s *shared) setTable() {
	s.table.SetFormatVersion(formatVersion)
	s.table.SetBlockCache(s.cache)
	s.table.SetFilterPolicy(grocksdb.NewBloomFilterFull(filterBits))
	s.table.SetCacheIndexAndFilterBlocks(true) // so that the cache bounds them too
	s.table.SetPinL0FilterAndIndexBlocksInCache(true)
	// Without partitions, a filter or index that the cache has evicted would cost megabytes of reading per lookup.
	s.table.SetIndexType(grocksdb.KTwoLevelIndexSearchIndexType)
	s.table.SetPartitionFilters(true)
	s.table.SetMetadataBlockSize(partitionBytes)
}

func (s *shared) setOptions(l limits) {
	s.opts.SetCreateIfMissing(true)
	s.opts.SetCreateIfMissingColumnFamilies(true)
	s.opts.SetMaxFileOpeningThreads(1)
	s.opts.SetBlockBasedTableFactory(s.table)
	s.opts.SetWriteBufferManager(s.buffers)
	s.opts.SetWriteBufferSize(uint64(l.memtable()))
	s.opts.SetArenaBlockSize(uint64(l.arenaBlock()))
	s.opts.SetMemtableWholeKeyFiltering(true)
	s.opts.SetMemTablePrefixBloomSizeRatio(0.01)
	s.opts.SetAllowConcurrentMemtableWrites(false) // each task has one writer
	s.opts.SetCompression(grocksdb.LZ4Compression)
	perLevel := make([]grocksdb.CompressionType, levels)
	for i := range perLevel {
		perLevel[i] = grocksdb.LZ4Compression
	}
	perLevel[0], perLevel[1] = grocksdb.NoCompression, grocksdb.NoCompression
	s.opts.SetCompressionPerLevel(perLevel)
	s.opts.SetInfoLogLevel(grocksdb.WarnInfoLogLevel)
	s.opts.SetKeepLogFileNum(2)
	s.opts.SetMaxBackgroundJobs(max(2, runtime.GOMAXPROCS(0))) // shared by all DBs
	s.opts.SetStatsDumpPeriodSec(0)
	s.opts.SetStatsPersistPeriodSec(0)
	s.opts.CompactionReadaheadSize(readaheadBytes)
}

// readOf returns the options for a read of the given number of keys. If the block cache is full, most reads of many
// keys add no blocks to it, since these would be evicted unused. One such read in fillEvery does, so hot blocks get in.
func (s *shared) readOf(keys int) *grocksdb.ReadOptions {
	const fillEvery = 8
	if keys > lookupKeys && rand.IntN(fillEvery) > 0 && s.cache.GetUsage() > s.cache.GetCapacity()/8*7 {
		return s.pass
	}
	return s.read
}

func (s *shared) destroy() {
	s.ingest.Destroy()
	s.flush.Destroy()
	s.write.Destroy()
	s.pass.Destroy()
	s.read.Destroy()
	s.env.Destroy()
	s.plain.Destroy()
	s.unused.Destroy()
	s.large.Destroy()
	s.opts.Destroy()
	s.table.Destroy()
	s.buffers.Destroy()
	s.cache.Destroy()
}

// db is the DB of one task.
type db struct {
	dir      string
	shared   *shared
	r        *grocksdb.DB
	families map[string]*grocksdb.ColumnFamilyHandle
	gate     gate.Gate
	bases    map[string]*base
	left     func() // releases the directory
}

// openDB opens the DB in dir with all its column families, and creates a family for each store that has none.
func openDB(dir string, stores []string, s *shared, left func()) (statestore.DB, error) {
	d := &db{dir: dir, shared: s, families: map[string]*grocksdb.ColumnFamilyHandle{}, bases: map[string]*base{}, left: left}
	exists, tables, err := d.survey()
	if err != nil {
		return nil, err
	}
	names := []string{"default"}
	if exists {
		if names, err = grocksdb.ListColumnFamilies(s.opts, dir); err != nil {
			return nil, classify(err)
		}
	}
	for _, name := range stores {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	ofDB := s.opts
	if tables >= manyTables {
		ofDB = s.large
	}
	opts := make([]*grocksdb.Options, len(names))
	for i := range opts {
		opts[i] = s.opts
		if names[i] == "default" {
			opts[i] = s.unused
		}
	}
	r, handles, err := grocksdb.OpenDbColumnFamilies(ofDB, dir, names, opts)
	if err != nil {
		return nil, classify(err)
	}
	d.r = r
	for i, name := range names {
		d.families[name] = handles[i]
	}
	return d, nil
}

// classify wraps ErrUnusable around the errors that a rebuild fixes: corruption and missing files. RocksDB
// distinguishes errors only by their text.
func classify(err error) error {
	text := err.Error()
	if strings.Contains(text, "Corruption: ") || strings.Contains(text, "No such file or directory") {
		return fmt.Errorf("%w: %w", statestore.ErrUnusable, err)
	}
	return err
}

// loadFile returns the path of the temporary table that a bulk load writes before the DB ingests it.
func (d *db) loadFile(family uint32) string {
	return filepath.Join(d.dir, fmt.Sprintf("load-%d.tmp", family))
}

// survey reports whether the directory has a DB, and counts its tables. It removes the temporary tables that a crash
// has left.
func (d *db) survey() (exists bool, tables int, err error) {
	files, err := os.ReadDir(d.dir)
	for _, file := range files {
		switch name := file.Name(); {
		case name == "CURRENT":
			exists = true
		case strings.HasSuffix(name, ".sst"):
			tables++
		case strings.HasPrefix(name, "load-") && strings.HasSuffix(name, ".tmp"):
			err = errors.Join(err, os.Remove(filepath.Join(d.dir, name)))
		}
	}
	return exists, tables, err
}

// Base implements [statestore.DB].
func (d *db) Base(name string) (statestore.BackingStore, error) {
	if !d.gate.Enter() {
		return nil, fmt.Errorf("store %s: %w", name, statestore.ErrClosed)
	}
	defer d.gate.Leave()
	if b := d.bases[name]; b != nil {
		return b, nil
	}
	family := d.families[name]
	if family == nil {
		var err error
		if family, err = d.r.CreateColumnFamily(d.shared.opts, name); err != nil {
			return nil, fmt.Errorf("store %s: %w", name, classify(err))
		}
		d.families[name] = family
	}
	b := &base{db: d, family: family}
	d.bases[name] = b
	return b, nil
}

// Close implements [statestore.DB].
func (d *db) Close() error {
	if !d.gate.Close() {
		return nil
	}
	var errs []error
	for _, b := range d.bases {
		b.spare.drop()
		if b.Unflushed() > 0 || b.pending.Load() {
			errs = append(errs, d.r.FlushCF(b.family, d.shared.flush))
		}
	}
	for _, family := range d.families {
		family.Destroy()
	}
	d.r.Close()
	d.left()
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("close rocksdb %s: %w", d.dir, err)
	}
	return nil
}
