// SPDX-License-Identifier: Apache-2.0

// Package statestore implements the state stores. Package state is its public face. A store is a [BackingStore] with
// write buffers above it:
//
//	open buffer        decoded values, owned by the worker   written by Set, Put, Unset and Delete
//	sealed buffers     encoded and frozen                    their changelog records are in flight
//	committed buffers  encoded and frozen                    acknowledged; merged in memory until they are written
//	backing store      bytes on disk or in memory            has a [Header] with its changelog position
//
// The open buffer collects the changes since the last commit began. At the start of a commit, [Core.Seal] encodes and
// freezes it. When the changelog has acknowledged its records, [Core.Commit] makes it a committed buffer.
//
// A read goes from top to bottom, and the newest value wins. The changelog has everything that is committed, and the
// backing store writes data and header atomically. So after a crash at any moment, the header has the changelog offset
// up to which the backing store is complete. The changelog is the only log: no backing store has a write-ahead log.
//
// Backing stores come from a [Backend]: [Memory], or the packages state/rocksdb and state/pebble.
// docs/reference/store.md describes the stored bytes.
//
// # Caches
//
// Decoded values stay in the entry cache after a commit, so a hot key is read from a hash table without decoding
// (cache.go). Seal removes expired and dropped keys from the cache (cache_sweep.go). Short-lived keys leave it even
// before a commit (cache_churn.go). Stores divide their [Budget] by size, so small stores leave their share to large
// ones (package budget).
//
// Stream joins, sessions and sliding windows read all recent rows of a key for each record. Their stores keep these
// rows decoded and sorted in a per-key row cache, called the key cache (keycache.go):
//
//   - It knows after which time it has all rows of a key, so a key without recent rows costs no further read.
//   - Short scans of one key copy their rows from it (keycache_scan.go). Other window stores enable it once they are
//     fetched often (window_listing.go).
//   - Rows that are added and removed between two commits never enter the entry cache's hash table (keycache_loose.go).
//   - For an evicted key, it keeps the time of the newest row (keycache_evicted.go). After a restart, one pass over the
//     rows recovers these times (keycache_survey.go).
//   - For a key with very many rows, it has only the newest, and lookups read the others in pages (keycache_long.go).
//
// # Avoiding reads of the backing store
//
// A key that is greater than all stored keys is not looked up (stack_top.go). If many other keys are new, a Bloom
// filter saves most of their reads (stack_filter.go).
//
// A key-value store that is slightly larger than its cache keeps its rows in memory in encoded form, where more of them
// fit (stack_packed.go), as long as that pays off (stack_packing.go). Queries can use such packed rows too
// (keyvalue_packed.go).
//
// The engine passes the keys of the next records to a [Prefetcher]. The store prefetches their cache entries together,
// and lookups in the same order go straight to these entries (cache_prefetch.go). Uncached keys are read in key order,
// for thousands of fetched records at a time (core_ahead.go).
//
// # Avoiding writes
//
// Committed buffers are merged in memory, so a key is written once per many commits, usually by a bulk load. In a store
// with a key cache, the newer half of the buffers waits longer, since most of its rows are deleted or expire first
// (stack_lag.go). The records of a standby wait in the same way (core_standby.go). A buffer is freed once all its rows
// have expired, and gets a hash table only if many lookups reach it (buffer_index.go). Lookups skip the buffers whose
// keys are all still cached.
//
// A join store only adds rows, so it encodes each row at once into a journal, which becomes its write buffer
// (core_journal.go). That buffer is sorted only if a scan or a merge needs it before its rows expire (buffer_order.go).
//
// # Scans
//
// A scan searches every buffer, so frequent scans cause early merges (stack_lag.go). A user's scan copies the open buffer
// only as far as it reads (core_snapshot.go). If the scans of a user's key-value store step over many deleted keys, as
// in a queue, the store keeps its remaining rows in a tree (core_live.go).
//
// # Secondary indexes
//
// A key-value store may have an [Index] by value (index*.go). Only queries read it. It has no changelog: its entries are
// derived from the rows whenever these are written to the backing store.
//
// # Slices
//
// A store of hopping windows may hold slices, each of which counts for many windows (window_slices.go). A queue of two
// stacks merges them (window_slices_stack.go), for the windows that close (window_slices_release.go) and for queries
// (window_slices_raw.go). Sliding windows have a row each beside their slices (window_slices_sliding.go).
//
// # Files
//
// All kinds of store share the type core (core_*.go), with its write buffers (stack*.go, buffer*.go), its entry cache
// (cache*.go) and its key cache (keycache*.go). It has no type parameters. The files *_core.go add the key layout of
// each kind, and the engine drives the result as a [Core]. The typed stores are in keyvalue.go, window.go, session.go
// and list.go. Go compiles their methods again in each program, so these methods only convert their arguments and call
// the core: see docs/internals/decisions/generics.md.
package statestore
