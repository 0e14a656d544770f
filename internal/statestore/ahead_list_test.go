// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"fmt"
	"testing"
)

// echoBase has each key a hundred times as its value.
type echoBase struct{ BackingStore }

func (echoBase) MultiGet(keys [][]byte, each func(int, []byte, bool)) error {
	for i, key := range keys {
		each(i, bytes.Repeat(key, 100), true)
	}
	return nil
}

func TestAListKeepsKeysOfOneHashApartAndStopsAtItsLimit(t *testing.T) {
	const hash, keys, room = 1<<64 - 1, 600, 300
	key := func(i int) []byte { return fmt.Appendf(nil, "%03d", i%keys) }
	var l aheadList
	l.reset(keys)
	for i := range 2 * keys {
		l.add(hash, key(7*i))
	}
	if filled := l.read(echoBase{}, l.size()+room*300); filled != room || len(l.rows) != keys {
		t.Fatalf("%d of %d rows are filled, want %d of %d", filled, len(l.rows), room, keys)
	}
	for i := range keys {
		if r := l.find(hash, key(i)); r.read != (i < room) || r.read != bytes.HasPrefix(l.at(r.body), key(i)) {
			t.Errorf("key %d has %.9q; it was read: %v", i, l.at(r.body), r.read)
		}
	}
}
