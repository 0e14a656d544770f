// SPDX-License-Identifier: Apache-2.0

package statestore

import "fmt"

// A BackingStore holds the committed data of one store as bytes, sorted by key. Reads and iterators may run
// concurrently with each other and with the writer. Apply, Load and Flush must not run concurrently with each other. A
// BackingStore retains none of the slices passed to it. After its DB is closed, every method returns [ErrClosed].
type BackingStore interface {
	// AppendGet appends the value of key to dst. ok is false if there is none.
	AppendGet(dst, key []byte) (_ []byte, ok bool, err error)
	// MultiGet looks up many keys, and passes each result to the callback, in the order of the keys. A value is valid
	// only during that call. Ascending keys are fastest.
	MultiGet(keys [][]byte, each func(i int, value []byte, ok bool)) error
	// Iterate opens an iterator over a snapshot of the keys in [lower, upper). A nil bound leaves that end open. The
	// iterator must be closed.
	Iterate(lower, upper []byte, o Order) (Iterator, error)
	// IterateIndex is Iterate for the entries of secondary indexes. They have a key space of their own: see [Write].
	IterateIndex(lower, upper []byte, o Order) (Iterator, error)
	// Apply writes w and the header atomically. Neither is durable before Flush, but a crash never keeps one without
	// the other.
	Apply(w *Writes, h Header) error
	// Load is Apply for bulk changes, such as a restore. w must be sorted by key, with index entries last, and without
	// duplicate keys or range deletions. The changes may be durable at once.
	Load(w *Writes, h Header) error
	// Header returns the header of the last Apply or Load, or false if there was none.
	Header() (Header, bool, error)
	// Flush makes all applied changes durable.
	Flush() error
	// Unflushed returns about how many bytes were applied since the last Flush.
	Unflushed() int64
	// Checkpoint writes a consistent, durable copy of the whole DB to the directory dir, which must not exist. It uses
	// hard links where the file system allows. The backend can open the copy like any other DB. Checkpoint may run
	// concurrently with the writer. It returns errors.ErrUnsupported if the backend has no files.
	Checkpoint(dir string) error
}

// A Counted is a [BackingStore] that can estimate its number of keys, index entries included, without reading them.
type Counted interface {
	About() int64
}

// A Budgeted is a [Backend] that can size its caches from a [Budget].
type Budgeted interface {
	Backend
	// UseBudget sizes the caches from b, for about the given number of databases, unless the backend's options have set
	// the sizes. It has no effect after the first Open.
	UseBudget(b *Budget, dbs int)
}

// An Informed is a [Backend] that opens a DB faster if it knows the stores beforehand.
type Informed interface {
	Backend
	// OpenFor is like Open, given the names of the stores that the DB will hold. The list need not be complete.
	OpenFor(path string, stores []string) (DB, error)
}

// An Order is the direction of a scan.
type Order bool

// The two directions.
const (
	Forward  Order = false // smallest key first
	Backward Order = true  // greatest key first
)

// An Iterator iterates over the entries of a backing store. It starts before the first entry, and is not safe for
// concurrent use.
type Iterator interface {
	// Next advances to the next entry. It returns false at the end or after an error: see Err.
	Next() bool
	// Key is the entry's key, valid until Next or Close.
	Key() []byte
	// Value is the entry's value, valid until Next or Close.
	Value() []byte
	// Narrow restarts the iterator on the same snapshot, with bounds that lie within those it was opened with. It must
	// not be called after Close.
	Narrow(lower, upper []byte)
	// Err returns the error that ended the iteration early, or nil.
	Err() error
	// Close frees the iterator's resources. A second call does nothing.
	Close() error
}

// A DB holds the stores of one task.
type DB interface {
	// Base returns the backing store with the given name, and creates it if necessary. Calls with the same name return
	// the same value. It is not safe for concurrent use.
	Base(name string) (BackingStore, error)
	// Close makes all applied changes durable, waits for the reads and iterators of other goroutines, and frees all
	// resources, even after a failure. It returns the first error. A second call does nothing.
	Close() error
}

// A Backend opens the DBs of tasks. All its methods except Close are safe for concurrent use.
type Backend interface {
	// String returns "memory", "rocksdb" or "pebble".
	String() string
	// Dir returns the root directory, or "" if the data do not outlive the process.
	Dir() string
	// Open opens the DB at path, which is relative to Dir, such as <cluster id>/<app>/<task>. A path can be open only
	// once at a time. See [ErrUnusable] and [ErrLocked].
	Open(path string) (DB, error)
	// SetAside renames the closed DB at path so that it can be rebuilt, and writes cause to a file next to it. Only the
	// most recent such copy of a path is kept. If path does not exist, SetAside does nothing.
	SetAside(path, cause string) error
	// Close closes the DBs that are still open, and frees their shared caches. Their methods then return [ErrClosed].
	Close() error
}

// A PublicBackend is a state.Backend: the methods of a [Backend] that users see.
type PublicBackend interface {
	String() string
	Dir() string
	Close() error
}

// BackendOf returns b with all its methods, or nil if b is nil. If b is a user's own implementation, the result fails
// to open any DB.
func BackendOf(b PublicBackend) Backend {
	if full, ok := b.(Backend); ok || b == nil {
		return full
	}
	return unsupportedBackend{b}
}

type unsupportedBackend struct{ PublicBackend }

func (b unsupportedBackend) Open(string) (DB, error) {
	return nil, fmt.Errorf("%T is not a supported backend: use state.Memory, pebble.At or rocksdb.At", b.PublicBackend)
}

func (unsupportedBackend) SetAside(string, string) error { return nil }
