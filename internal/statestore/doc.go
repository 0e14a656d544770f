// SPDX-License-Identifier: Apache-2.0

// Package statestore holds the stores of the engine. A store is a [Base] with layers of
// changes above it:
//
//	open layer        decoded values, owned by the worker     written by Set, Put, Unset, Delete
//	sealed layers     encoded, immutable                      waiting for their changelog records
//	committed layers  encoded, immutable                      acknowledged, merged while they wait for the base
//	base              bytes on disk or in memory              with a [Header] that says how far it is
//
// A read goes from top to bottom, and the newest value wins. Below the open layer there
// is nothing that the changelog lacks, and the base takes data and header in one atomic
// step. So after a crash at any moment, the header of a base tells the changelog offset
// up to which the base is complete. The changelog is the only log: no base has a log of
// its own.
//
// Bases come from a [Backend]: [Memory] here, RocksDB and Pebble in the packages below.
// docs/reference/store.md describes the bytes.
//
// # Why reads are fast
//
// Decoded values stay cached after a commit, so a key in use is read from a hash table
// without decoding (cache.go). Expired and dropped keys are swept out of it (cache_sweep.go).
// Where keys come and go, that does not wait for a commit (cache_churn.go).
//
// Stores divide their [Budget] by their size, so small ones leave their part to the large ones (package budget).
//
// Join buffers, sessions and sliding windows are asked for all recent rows of a key with each record.
// They keep these rows decoded and sorted on a shelf (keycache.go). The shelf knows from
// which time on it is complete, so that a key without recent rows costs no read of layers
// or base. Short scans of one key copy its rows from there (keycache_scan.go). Any other window store
// takes a shelf once it is fetched often (window_listing.go).
// Rows that come and go between two commits are reached only through the shelf,
// and never get into the hash table (keycache_loose.go). Keys whose rows have all expired are swept off it.
// Of a key that is evicted, it keeps the time of the newest row (keycache_evicted.go). After a restart, one
// pass over the rows finds these times again (keycache_survey.go). Of a key with very many rows, the shelf has
// only the newest, and lookups read the others by pages (keycache_long.go).
//
// A join buffer only adds rows, so it encodes each at once, into a journal that becomes its layer (core_journal.go). Such a
// layer is sorted only if a scan or a merge comes before its rows have expired (layer_order.go).
//
// A key that is greater than all keys of the base is not looked for there (stack_top.go). Where many
// other keys are new, a Bloom filter spares most of their reads (stack_filter.go).
//
// A key-value store that has outgrown its cache by little keeps the rows of its base encoded in memory, where more of
// them fit (stack_packed.go), as long as that pays (stack_packing.go). Readers of the committed view can have such rows
// too (keyvalue_packed.go).
//
// Committed layers wait in memory and are merged there, so the base gets a key once per many
// commits, mostly in a finished table. A new key is not looked for in layers whose keys are all
// still cached. In stores with a shelf, the newer half of the layers waits longer: most of its rows
// are removed or expire first, and are never written (stack_lag.go). A layer is freed once all its rows
// have expired, and gets a hash table only if many lookups reach it (layer_index.go).
//
// The records that a standby restores wait for the base in the same way (core_follow.go).
//
// A scan searches each layer. Where scans are frequent, layers are merged early (stack_lag.go).
// A program's own key-value store whose scans pass many removed keys, as those of
// a buffer or a queue do, keeps all its rows in a tree for them (core_live.go).
//
// The engine tells a store the keys of the next records ([Prefetcher]). It reads their places in memory together
// (cache_warm.go), and lookups that come in the same order go straight to these places. Keys that only
// the base has are read in key order, for thousands of fetched records at a time (core_ahead.go).
//
// The base of [Memory] keeps entries side by side in blocks of some KiB without pointers.
// A lookup has few cache misses, and the garbage collector sees one object per block
// (package memdb).
//
// # Files
//
// All kinds of store share one type, core (core_*.go), with its layers over the base (stack*.go), its decoded values (cache*.go)
// and its rows by key (keycache*.go). It has no type parameters: it handles encoded keys, and values through package slab.
// The files *_core.go add the layout of each kind, and the engine drives those as a [Core].
// keyvalue.go, window.go, session.go and list.go are the typed stores that programs see. Go compiles their methods in each
// program, so they only convert: see docs/internals/decisions/generics.md.
package statestore
