// SPDX-License-Identifier: Apache-2.0

package storesql

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"sync"
	"time"

	"modernc.org/libc"
	sqlite3 "modernc.org/sqlite/lib"
)

// Limits bound each statement. All must be above 0.
type Limits struct {
	Rows      int // read from the application, and in the result
	MemoryMiB int // for SQLite, the copies of stores and the result together
	Time      time.Duration
}

// A LimitError means that a statement exceeded one of its [Limits]. Its text names the flag that raises the limit.
type LimitError struct{ text string }

func (e *LimitError) Error() string { return e.text }

func (l Limits) deadline(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, l.Time, &LimitError{fmt.Sprintf("the statement takes longer than %v: narrow it, or raise --max-time", l.Time)})
}

func (l Limits) tooManyRows() error {
	return &LimitError{fmt.Sprintf("the statement reads more than %d rows: select by key, window or index, or raise --max-rows", l.Rows)}
}

func (l Limits) tooManyResults() error {
	return &LimitError{fmt.Sprintf("the result has more than %d rows: add a LIMIT, or raise --max-rows", l.Rows)}
}

func (l Limits) tooMuchMemory() error {
	return &LimitError{fmt.Sprintf("the statement needs more than %d MiB of memory: narrow it, or raise --max-memory", l.MemoryMiB)}
}

// A budget counts what an attempt at a statement has used. SQLite may use the memory that Go does not hold.
type budget struct {
	limits Limits
	rows   int // read from the application
	held   int // bytes of Go's memory

	tls      *libc.TLS
	heapBase int64 // SQLite's memory before the attempt
	settled  int   // the value of held that SQLite's limit reflects
}

// settleBytes is by how much held may change before SQLite's limit follows.
const settleBytes = 64 << 10

func (b *budget) begin() {
	*b = budget{limits: b.limits, tls: libc.NewTLS()}
	b.heapBase = sqlite3.Xsqlite3_memory_used(b.tls)
	b.settle()
}

func (b *budget) end() {
	sqlite3.Xsqlite3_hard_heap_limit64(b.tls, 0)
	b.tls.Close()
}

func (b *budget) settle() {
	b.settled = b.held
	limit := b.heapBase + int64(b.limits.MemoryMiB)<<20 - int64(b.held)
	sqlite3.Xsqlite3_hard_heap_limit64(b.tls, limit)
	sqlite3.Xsqlite3_soft_heap_limit64(b.tls, limit) // SQLite checks the hard limit only beyond the soft one
}

// free returns how many more bytes the statement may use.
func (b *budget) free() int {
	return int(int64(b.limits.MemoryMiB)<<20 - int64(b.held) - max(sqlite3.Xsqlite3_memory_used(b.tls)-b.heapBase, 0))
}

// hold counts memory that stays in use. A negative size releases it.
func (b *budget) hold(size int) error {
	if b.held += size; max(b.held-b.settled, b.settled-b.held) < settleBytes {
		return nil
	}
	if size > 0 && b.free() <= 0 {
		return b.limits.tooMuchMemory()
	}
	b.settle()
	return nil
}

func (b *budget) rowsLeft() int { return b.limits.Rows - b.rows }

// Estimates of Go's memory.
const (
	sliceBytes = 48 // a slice in a growing slice
	entryBytes = 96 // an entry of a map
)

func sizeOf(v driver.Value) int {
	switch v := v.(type) {
	case string:
		return 40 + len(v)
	case []byte:
		return 48 + len(v)
	}
	return 24
}

// countHeap makes SQLite count its memory, without which it ignores its limit. That is possible only before SQLite's
// first use.
var countHeap = sync.OnceValue(func() error {
	tls := libc.NewTLS()
	defer tls.Close()
	enable := libc.NewVaList(int32(1))
	defer libc.Xfree(tls, enable)
	if sqlite3.Xsqlite3_config(tls, sqlite3.SQLITE_CONFIG_MEMSTATUS, enable) != sqlite3.SQLITE_OK {
		return errors.New("SQLite is already in use, so its memory cannot be limited")
	}
	return nil
})
