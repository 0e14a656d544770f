// SPDX-License-Identifier: Apache-2.0

// Package state declares the state stores that your own operators use, and has the in-memory storage backend.
//
// Windows, joins and aggregations manage their own stores. For an operator of your own, declare a store with [KeyValue],
// [Window], [Session], [List] or [Versions], and add the resulting handle to the topology:
//
//	seen := processor.AddStore(t, state.KeyValue[string, int64]("seen"))
//	s.Process("dedupe", func(pc *processor.Context[string, Event], r processor.Record[string, Event]) error {
//		_, _, duplicate, err := seen.In(pc).Get(r.Key)
//		...
//	}, seen)
//
// Each task has its own part of a store. Every change is also written to a changelog topic, from which the store is restored
// after a crash or a rebalance.
//
// # Rules for all stores
//
//   - Use a store and its scans only from the functions of the operator that obtained it. They are not safe for
//     concurrent use.
//   - Keys are equal if their encodings are equal.
//   - A store keeps the values that it is given, and returns them without copying. Do not modify the slices, maps or pointers
//     in a value after you have stored or read it: modify a copy.
//   - Times are in milliseconds since the Unix epoch. Durations of type int64 are in milliseconds.
//   - A scan is a snapshot: it does not see later changes. Close it, unless you read it to its end.
package state

import (
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/statestore"
)

// A Backend is the storage engine that holds the stores of an application: [Memory], or the result of pebble.At or rocksdb.At.
// Pass it in processor.Config.Stores. Other implementations are not supported.
type Backend interface {
	// String returns "memory", "pebble" or "rocksdb".
	String() string
	// Dir returns the root directory, or "" if the data do not outlive the process.
	Dir() string
	// Close closes the stores that are still open, and frees the shared caches. Call it after the application has stopped.
	Close() error
}

// Memory returns a backend that keeps all data in memory. Its stores are restored from their changelogs whenever a task starts.
func Memory() Backend { return statestore.Memory() }

var (
	// ErrUnordered is wrapped by the error of a range scan over keys whose encoding does not preserve their order. See
	// [KeyValueStore.Range].
	ErrUnordered = statestore.ErrUnordered
	// ErrLocked is wrapped by the error for a state directory that another process, or another Backend, is using.
	ErrLocked = statestore.ErrLocked
	// ErrDamaged is wrapped by the error for corrupt data in a store or a changelog.
	ErrDamaged = statestore.ErrDamaged
)

// A Store is an open store: a *[KeyValueStore], *[WindowStore], *[SessionStore] or *[ListStore].
type Store interface {
	// Name returns the name of the store, which is unique in its application.
	Name() string

	isStore()
}

// A Handle declares a store of type S. It is a [KV], [Windows], [Sessions] or [Lists].
type Handle[S Store] interface {
	// Name returns the name of the store.
	Name() string

	declares(S) // lets the compiler infer S from a handle
}

// handle is embedded under this name so that the field is unexported.
type handle = statestore.Handle

func nameOf(h handle) string { return statestore.DefinitionOf(h).Name }

func withKeys(h handle, s serdecore.Untyped) handle {
	d := statestore.DefinitionOf(h)
	d.Keys = s
	return d.Handle()
}

func withValues(h handle, s serdecore.Untyped) handle {
	d := statestore.DefinitionOf(h)
	d.Values = s
	return d.Handle()
}

// define returns the handle of a store with the default serdes.
func define(name string, key, value *statestore.Type, open opener) handle {
	return statestore.Definition{
		Name: name, KeyType: key, ValueType: value, New: open,
		Keys: serdecore.Untyped{Type: key.Type}, Values: serdecore.Untyped{Type: value.Type},
	}.Handle()
}

type opener = func(keys, values serdecore.Untyped, base statestore.BackingStore, opt statestore.Options) statestore.Core
