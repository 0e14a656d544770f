// SPDX-License-Identifier: Apache-2.0

package pebble

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/statestore/gate"
	"github.com/millrace/millrace/internal/statestore/storedir"
)

// db is the DB of one task, which holds all the task's stores. Each store has a number, a uint32:
//
//	key                     value
//	store number | 0        the header of the store
//	store number | 1 | key  the value of that key in the store
//	store number | 2 | key  an entry of a secondary index
//	0 as a uint32 | name    the number of the store with this name
//
// A store gets its number when it is first requested. The number is flushed before the store's first table is ingested,
// because an ingested table may become durable before earlier writes do.
type db struct {
	dir     string
	fs      vfs.FS
	opts    *pebble.Options
	p       *pebble.DB
	gate    gate.Gate
	flushMu sync.Mutex // serializes flushes, and guards nothing else
	flushed chan error // the error of a failed flush; buffered, so that Pebble never blocks
	numbers map[string]uint32
	bases   map[string]*base
	large   atomic.Bool // see plainBytes
	left    func()      // releases the directory
}

const directory = uint32(0)

func (d *db) readDirectory() error {
	d.numbers = map[string]uint32{}
	lower := binary.BigEndian.AppendUint32(nil, directory)
	it, err := d.p.NewIter(&pebble.IterOptions{
		LowerBound: lower,
		UpperBound: binary.BigEndian.AppendUint32(nil, directory+1),
	})
	if err != nil {
		return classify(err)
	}
	for ok := it.First(); ok; ok = it.Next() {
		value, err := it.ValueAndErr()
		if err == nil && len(value) != 4 {
			err = fmt.Errorf("number of store %q: %w: %w", it.Key()[4:], statestore.ErrDamaged, statestore.ErrUnusable)
		}
		if err != nil {
			return errors.Join(classify(err), it.Close())
		}
		d.numbers[string(it.Key()[4:])] = binary.BigEndian.Uint32(value)
	}
	if err := it.Close(); err != nil {
		return classify(err)
	}
	return nil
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
	number, ok := d.numbers[name]
	if !ok {
		var err error
		if number, err = d.addStore(name); err != nil {
			return nil, fmt.Errorf("store %s: %w", name, err)
		}
	}
	b := &base{db: d, number: number}
	b.numbered.Store(ok)
	d.bases[name] = b
	return b, nil
}

func (d *db) addStore(name string) (uint32, error) {
	number := directory
	for _, n := range d.numbers {
		number = max(number, n)
	}
	number++
	key := append(binary.BigEndian.AppendUint32(nil, directory), name...)
	if err := d.p.Set(key, binary.BigEndian.AppendUint32(nil, number), pebble.NoSync); err != nil {
		return 0, err
	}
	d.numbers[name] = number
	return number, nil
}

// flush makes all stores durable.
func (d *db) flush() error {
	d.flushMu.Lock()
	defer d.flushMu.Unlock()
	select {
	case <-d.flushed: //nolint:errcheck // discard the error of a background flush
	default:
	}
	bases := d.applied()
	done, err := d.p.AsyncFlush()
	if err != nil {
		return classify(err)
	}
	select {
	case <-done:
	case err := <-d.flushed: // Pebble retries a failed flush forever, so done might never close
		return classify(err)
	}
	for b, n := range bases {
		b.unflushed.Add(-n)
		b.numbered.Store(true)
	}
	d.measure()
	return nil
}

// applied returns the unflushed bytes of each backing store.
func (d *db) applied() map[*base]int64 {
	sizes := map[*base]int64{}
	for _, b := range d.bases {
		sizes[b] = b.unflushed.Load()
	}
	return sizes
}

// markCheckpoint writes the backend's kind file into the directory of a checkpoint.
func (d *db) markCheckpoint(dir string) error {
	f, err := d.fs.Create(filepath.Join(dir, storedir.KindFile), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(storedir.Kind(kind))
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	parent, err := d.fs.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(parent.Sync(), parent.Close())
}

func (d *db) flushEnd(info pebble.FlushInfo) {
	// Pebble reports a successful flush of nothing as an error. That error is not exported, so compare its text.
	if info.Err != nil && info.Err.Error() != "pebble: empty table" {
		select {
		case d.flushed <- info.Err:
		default:
		}
	}
}

// Close implements [statestore.DB].
func (d *db) Close() error {
	if !d.gate.Close() {
		return nil
	}
	err := errors.Join(d.flush(), d.p.Close())
	if d.left != nil {
		d.left()
	}
	if err != nil {
		return fmt.Errorf("close pebble %s: %w", d.dir, err)
	}
	return nil
}
