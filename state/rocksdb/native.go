// SPDX-License-Identifier: Apache-2.0

//go:build rocksdb && cgo

package rocksdb

// grocksdb calls C four times for each row of a scan or a lookup, and allocates. Here a row of a scan takes one call, and all keys
// of a lookup take two. How the library is linked is left to grocksdb.

/*
// C23, by the name that the GCC of Go's container images knows too.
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
} answer;

// The keys lie one behind the other.
static void look_up(rocksdb_t *db, rocksdb_readoptions_t *options, rocksdb_column_family_handle_t *family,
		size_t n, const char *keys, const size_t *sizes, bool sorted, answer *answers) {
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
		answers[i] = (answer){.pin = pins[i], .error = errors[i]};
		if (pins[i]) {
			answers[i].value.data = rocksdb_pinnableslice_value(pins[i], &answers[i].value.size);
		}
	}
}

static void release(size_t n, answer *answers) {
	for (size_t i = 0; i < n; i++) {
		if (answers[i].pin) {
			rocksdb_pinnableslice_destroy(answers[i].pin);
		}
		if (answers[i].error) {
			rocksdb_free(answers[i].error);
		}
		answers[i] = (answer){};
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

// handleOf returns the library's object behind one of grocksdb, which has no method for that.
func handleOf(wrapper any) unsafe.Pointer {
	return reflect.ValueOf(wrapper).Elem().FieldByName("c").UnsafePointer()
}

// bytesOf views memory of the library, which cgo allows only through unsafe. It is valid while the library pins it.
func bytesOf(s C.span) []byte { return unsafe.Slice((*byte)(unsafe.Pointer(s.data)), s.size) }

// A nativeIterator is valid as long as the iterator that it was made of.
type nativeIterator struct{ c *C.rocksdb_iterator_t }

func nativeIteratorOf(it *grocksdb.Iterator) nativeIterator {
	return nativeIterator{(*C.rocksdb_iterator_t)(handleOf(it))}
}

// step returns the next row, or the first one if the scan has not begun. It is valid until the next step.
func (it nativeIterator) step(begun, backward bool) (key, value []byte, ok bool) {
	r := C.step(it.c, C.bool(begun), C.bool(backward))
	return bytesOf(r.key), bytesOf(r.value), bool(r.valid)
}

// A lookup is the memory for a read of several keys.
type lookup struct {
	keys    []byte
	sizes   [lookKeys]C.size_t
	answers [lookKeys]C.answer
}

var lookups = sync.Pool{New: func() any { return new(lookup) }}

// read calls each for 1 to lookKeys keys, until one could not be read.
func (l *lookup) read(b *base, o *grocksdb.ReadOptions, keys [][]byte, sorted bool, each func(i int, value []byte, ok bool)) error {
	l.keys = l.keys[:0]
	for i, key := range keys {
		l.keys, l.sizes[i] = appendKey(l.keys, dataKey, key), C.size_t(1+len(key))
	}
	n, answers := C.size_t(len(keys)), l.answers[:len(keys)]
	C.look_up((*C.rocksdb_t)(handleOf(b.db.r)), (*C.rocksdb_readoptions_t)(handleOf(o)), (*C.rocksdb_column_family_handle_t)(handleOf(b.family)),
		n, (*C.char)(unsafe.Pointer(&l.keys[0])), &l.sizes[0], C.bool(sorted), &answers[0])
	defer C.release(n, &answers[0])
	for i, a := range answers {
		if a.error != nil {
			return errors.New(C.GoString(a.error))
		}
		each(i, bytesOf(a.value), a.pin != nil)
	}
	return nil
}
