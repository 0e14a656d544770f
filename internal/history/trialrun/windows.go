// SPDX-License-Identifier: Apache-2.0

package trialrun

import (
	"encoding/binary"
	"encoding/json/jsontext"
	"fmt"

	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/history/trialrun/rowdiff"
	"github.com/millrace/millrace/internal/statestore"
)

// windows reads the changelog of a window or session store, whose rows expire without tombstones. Nil stands for any
// other result. docs/reference/store.md has the format.
type windows struct {
	suffix   int   // the bytes after the record's key; they begin with the time by which the row expires
	kept     int64 // 0: for ever
	observed int64 // the highest time in either version
}

func windowsOf(store statestore.Core) *windows {
	kept := func(retention, needed int64) int64 {
		if retention == 0 {
			return 0
		}
		return max(retention, needed)
	}
	if w, ok := windowOptions(store); ok {
		return &windows{suffix: layout.WindowEnd, kept: kept(w.Retention, w.Needed)}
	}
	if s, ok := sessionOptions(store); ok {
		return &windows{suffix: layout.SessionEnd, kept: kept(s.Retention, s.Needed)}
	}
	return nil
}

func timeAt(b []byte) int64 { return int64(binary.BigEndian.Uint64(b)) }

// observe advances the time by a changelog record, and reports whether that record is a row.
func (w *windows) observe(r rowdiff.Record) bool {
	if w == nil || len(r.Key) >= w.suffix {
		return true
	}
	if len(r.Value) >= 8 {
		w.observed = max(w.observed, timeAt(r.Value))
	}
	return false
}

// expired implements [rowdiff.Rules.Expired].
func (w *windows) expired(key []byte) bool {
	return w != nil && w.kept > 0 && timeAt(key[len(key)-w.suffix:]) <= w.observed-w.kept
}

// show returns the key of a row, with its window.
func (w *windows) show(c codec, key []byte) jsontext.Value {
	if w == nil {
		return c.key(key)
	}
	key, times := key[:len(key)-w.suffix], key[len(key)-w.suffix:]
	if w.suffix == layout.SessionEnd {
		return fmt.Appendf(nil, `{"key":%s,"start":%d,"end":%d}`, c.key(key), timeAt(times[8:]), timeAt(times))
	}
	return fmt.Appendf(nil, `{"key":%s,"start":%d}`, c.key(key), timeAt(times))
}
