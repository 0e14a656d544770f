// SPDX-License-Identifier: Apache-2.0

//go:build rocksdb && cgo

package rocksdb

// This file reads from RocksDB with fewer cgo calls than grocksdb needs. grocksdb calls C four times for each row of a
// scan or a lookup, and allocates. Here a row of a scan takes one call, and all keys of a lookup together take two.
// grocksdb still determines how the library is linked.

/*
// c2x means C23, and also works with the older GCC of Go's container images.
#cgo CFLAGS: -std=c2x
#include "rocksdb/c.h"

typedef struct {
	const char *data;
	size_t size;
} span;

typedef struct {
	span key, value;
	bool valid;
} row;

static row step(rocksdb_iterator_t *it, bool begun, bool backward) {
	if (begun) {
		(backward ? rocksdb_iter_prev : rocksdb_iter_next)(it);
	} else {
		(backward ? rocksdb_iter_seek_to_last : rocksdb_iter_seek_to_first)(it);
	}
	row r = {.valid = rocksdb_iter_valid(it)};
	if (r.valid) {
		r.key.data = rocksdb_iter_key(it, &r.key.size);
		r.value.data = rocksdb_iter_value(it, &r.value.size);
	}
	return r;
}

typedef struct {
	rocksdb_pinnableslice_t *pin; // NULL: there is no value
	span value;
	char *error;
} result;

// keys holds the n keys, concatenated.
static void look_up(rocksdb_t *db, rocksdb_readoptions_t *options, rocksdb_column_family_handle_t *family,
		size_t n, const char *keys, const size_t *sizes, bool sorted, result *results) {
	const char *starts[n];
	rocksdb_pinnableslice_t *pins[n];
	char *errors[n];
	for (size_t i = 0; i < n; keys += sizes[i++]) {
		starts[i] = keys;
		pins[i] = NULL;
		errors[i] = NULL;
	}
	rocksdb_batched_multi_get_cf(db, options, family, n, starts, sizes, pins, errors, sorted);
	for (size_t i = 0; i < n; i++) {
		results[i] = (result){.pin = pins[i], .error = errors[i]};
		if (pins[i]) {
			results[i].value.data = rocksdb_pinnableslice_value(pins[i], &results[i].value.size);
		}
	}
}

static void release(size_t n, result *results) {
	for (size_t i = 0; i < n; i++) {
		if (results[i].pin) {
			rocksdb_pinnableslice_destroy(results[i].pin);
		}
		if (results[i].error) {
			rocksdb_free(results[i].error);
		}
		results[i] = (result){};
	}
}
*/
import "C"

import (
	"errors"
	"reflect"
	"sync"
	"unsafe"

	"github.com/linxGnu/grocksdb"
)

// handleOf returns the C pointer inside a grocksdb object. grocksdb has no accessor for it.
func handleOf(wrapper any) unsafe.Pointer {
	return reflect.ValueOf(wrapper).Elem().FieldByName("c").UnsafePointer()
}

// bytesOf returns C memory as a slice without copying, which needs unsafe. The slice is valid while RocksDB pins the
// memory.
func bytesOf(s C.span) []byte { return unsafe.Slice((*byte)(unsafe.Pointer(s.data)), s.size) }

// A nativeIterator is the C handle of a grocksdb iterator, and is valid as long as that iterator.
type nativeIterator struct{ c *C.rocksdb_iterator_t }

func nativeIteratorOf(it *grocksdb.Iterator) nativeIterator {
	return nativeIterator{(*C.rocksdb_iterator_t)(handleOf(it))}
}

// step returns the next row, or the first one if the scan has not begun. It is valid until the next step.
func (it nativeIterator) step(begun, backward bool) (key, value []byte, ok bool) {
	r := C.step(it.c, C.bool(begun), C.bool(backward))
	return bytesOf(r.key), bytesOf(r.value), bool(r.valid)
}

// A lookup holds the reusable buffers of a multi-key read.
type lookup struct {
	keys    []byte
	sizes   [lookupKeys]C.size_t
	results [lookupKeys]C.result
}

var lookups = sync.Pool{New: func() any { return new(lookup) }}

// read looks up between 1 and lookupKeys keys, and passes every result to the callback. It stops at the first error.
func (l *lookup) read(b *base, o *grocksdb.ReadOptions, keys [][]byte, sorted bool, each func(i int, value []byte, ok bool)) error {
	l.keys = l.keys[:0]
	for i, key := range keys {
		l.keys, l.sizes[i] = appendKey(l.keys, dataKey, key), C.size_t(1+len(key))
	}
	n, results := C.size_t(len(keys)), l.results[:len(keys)]
	C.look_up((*C.rocksdb_t)(handleOf(b.db.r)), (*C.rocksdb_readoptions_t)(handleOf(o)), (*C.rocksdb_column_family_handle_t)(handleOf(b.family)),
		n, (*C.char)(unsafe.Pointer(&l.keys[0])), &l.sizes[0], C.bool(sorted), &results[0])
	defer C.release(n, &results[0])
	for i, a := range results {
		if a.error != nil {
			return errors.New(C.GoString(a.error))
		}
		each(i, bytesOf(a.value), a.pin != nil)
	}
	return nil
}
