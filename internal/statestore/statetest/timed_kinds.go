// SPDX-License-Identifier: Apache-2.0

package statetest

import (
	"encoding/binary"

	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// segmentOf returns the segment length of a store, as described in docs/reference/store.md.
func segmentOf(retention int64) int64 {
	if retention == 0 {
		return 1 << 62 // far above any time in the tests
	}
	return max(retention/2, 60_000)
}

// fetchedWindows names the kind of store that is fetched so often that it starts to cache its rows per key.
const fetchedWindows = "often fetched windows"

func timedKinds(retention int64) map[string]timedKind {
	kinds := map[string]timedKind{}
	for name, o := range map[string]statestore.WindowOptions{
		"windows": {}, "listed windows": {Listed: true}, "windows by time": {ByTime: true}, fetchedWindows: {},
		"windows with duplicates": {Duplicates: true}, "windows with duplicates by time": {Duplicates: true, ByTime: true},
	} {
		o.Size, o.Retention = 10_000, retention
		k := timedKind{duplicates: o.Duplicates, listed: o.Listed || name == fetchedWindows, segment: segmentOf(retention), record: windowRecord, parse: parseWindow}
		if o.ByTime {
			k.segment = 0
		}
		k.open = func(base statestore.BackingStore, opt statestore.Options) timedStore {
			return windowStore{statestore.OpenWindow("s", serde.String, serde.String, o, base, opt), name == fetchedWindows}
		}
		kinds[name] = k
	}
	for name, brief := range map[string]bool{"sessions": false, "brief sessions": true} {
		kinds[name] = timedKind{
			session: true, brief: brief, segment: segmentOf(retention), record: sessionRecord, parse: parseSession,
			open: func(base statestore.BackingStore, opt statestore.Options) timedStore {
				o := statestore.SessionOptions{Gap: 5_000, Retention: retention, Brief: brief}
				return sessionStore{statestore.OpenSession("s", serde.String, serde.String, o, base, opt)}
			},
		}
	}
	return kinds
}

// windowRecord is the key of a window in a changelog: WindowKeySchema.java.
func windowRecord(r row) []byte {
	b := binary.BigEndian.AppendUint64([]byte(r.Key), uint64(r.Time))
	return binary.BigEndian.AppendUint32(b, r.Seq)
}

func parseWindow(b []byte) row {
	n := len(b) - 12
	return row{Key: string(b[:n]), Time: int64(binary.BigEndian.Uint64(b[n:])), Seq: binary.BigEndian.Uint32(b[n+8:])}
}

// sessionRecord is the key of a session in a changelog: SessionKeySchema.java.
func sessionRecord(r row) []byte {
	b := binary.BigEndian.AppendUint64([]byte(r.Key), uint64(r.Time))
	return binary.BigEndian.AppendUint64(b, uint64(r.Start))
}

func parseSession(b []byte) row {
	n := len(b) - 16
	return row{Key: string(b[:n]), Time: int64(binary.BigEndian.Uint64(b[n:])), Start: int64(binary.BigEndian.Uint64(b[n+8:]))}
}

type windowStore struct {
	*statestore.WindowStore[string, string]
	// often tells skewUsage which way to steer the store. If true, the store is made to cache its rows per key. If
	// false, it is kept from doing so.
	often bool
}

// skewUsage makes extra calls before a fetch, to steer the store's decision whether to cache its rows per key.
func (s windowStore) skewUsage() {
	if o := s.Options(); o.Listed || o.Duplicates {
		return
	}
	for range 20 {
		if s.often {
			_, _ = s.AppendRows(nil, "", 1, 0)
		} else {
			_, _ = s.Cell("", 1<<60)
		}
	}
}

func (s windowStore) put(r row, v string, ts int64) (bool, error) { return s.Put(r.Key, r.Time, v, ts) }

func (s windowStore) remove(r row, ts int64) (bool, error)         { return s.Delete(r.Key, r.Time, ts) }
func (s windowStore) cell(r row) (*statestore.Cell[string], error) { return s.Cell(r.Key, r.Time) }

func (s windowStore) eachDirty(fn func(r row, c *statestore.Cell[string]) error) error {
	return s.EachDirty(func(key string, start int64, c *statestore.Cell[string]) error {
		return fn(row{Key: key, Time: start}, c)
	})
}

func (s windowStore) scan(first, last opt.V[string], from, to int64, o statestore.Order) rowScan {
	switch {
	// A single key can be read with Fetch, which may answer from the key cache without reading the write buffers, or
	// with FetchRange. To test both, from%4 sends about a quarter of the single-key scans to FetchRange.
	case first.OK && first == last && from%4 != 0:
		s.skewUsage()
		return windowScan{s.Fetch(first.Value, from, to, o)}
	case !first.OK && !last.OK:
		return windowScan{s.FetchAll(from, to, o)}
	default:
		return windowScan{s.FetchRange(first, last, from, to, o)}
	}
}

func (s windowStore) view(first, last opt.V[string], from, to int64, o statestore.Order) rowScan {
	return windowScan{s.Committed().FetchRange(first, last, from, to, o)}
}

func (s windowStore) list(key string, from, to int64) ([]statestore.Row[string], error) {
	s.skewUsage()
	return s.AppendRows(nil, key, from, to)
}

type windowScan struct {
	*statestore.WindowScan[string, string]
}

func (sc windowScan) at() row { return row{Key: sc.Key(), Time: sc.Start()} }

type sessionStore struct {
	*statestore.SessionStore[string, string]
}

func (s sessionStore) put(r row, v string, ts int64) (bool, error) {
	return s.Put(r.Key, r.Start, r.Time, v, ts)
}

func (s sessionStore) remove(r row, ts int64) (bool, error) {
	return s.Remove(r.Key, r.Start, r.Time, ts)
}

func (s sessionStore) cell(r row) (*statestore.Cell[string], error) {
	return s.Cell(r.Key, r.Start, r.Time)
}

func (s sessionStore) eachDirty(fn func(r row, c *statestore.Cell[string]) error) error {
	return s.EachDirty(func(key string, start, end int64, c *statestore.Cell[string]) error {
		return fn(row{Key: key, Time: end, Start: start}, c)
	})
}

func (s sessionStore) scan(first, last opt.V[string], from, to int64, o statestore.Order) rowScan {
	// A single key can be read with FindSessions, which may answer from the key cache without reading the write
	// buffers, or with FindRange. To test both, from%4 sends about a quarter of the single-key scans to FindRange.
	if first.OK && first == last && from%4 != 0 {
		return sessionScan{s.FindSessions(first.Value, from, to, o)}
	}
	return sessionScan{s.FindRange(first, last, from, to, o)}
}

func (s sessionStore) view(first, last opt.V[string], from, to int64, o statestore.Order) rowScan {
	return sessionScan{s.Committed().FindRange(first, last, from, to, o)}
}

func (s sessionStore) list(key string, from, to int64) ([]statestore.Row[string], error) {
	return s.AppendSessions(nil, key, from, to)
}

type sessionScan struct {
	*statestore.SessionScan[string, string]
}

func (sc sessionScan) at() row { return row{Key: sc.Key(), Time: sc.End(), Start: sc.Start()} }
