// SPDX-License-Identifier: Apache-2.0

package keytimers

import (
	"encoding/hex"
	"testing"

	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/serde"
)

func TestRowsHaveTheDocumentedBytesAndARescaleFindsTheirKey(t *testing.T) {
	id := append(appendName(nil, "a"), "k\x00"...)
	queueKey := new(store).queueKey(258, id)
	value, _ := appendRow(nil, row{at: 300, queued: 258})
	if got, want := hex.EncodeToString(queueKey)+" "+hex.EncodeToString(value), "00000000000000010261006b00 ac022a"; got != want {
		t.Errorf("queue key and value = %s, want %s", got, want)
	}
	for _, rowKey := range [][]byte{queueKey, append([]byte{timerRow}, id...)} {
		if key, ok := layout.RowKeys[plan.TimerRows](&plan.Raw{Key: rowKey}); !ok || string(key) != "k\x00" {
			t.Errorf("the record key of row %x is %q, %v", rowKey, key, ok)
		}
	}
}

func TestQueriesShowAndSelectATimerByKeyAndName(t *testing.T) {
	s, text := shown(serdeconv.Text(serde.String)), `{"key":"ann","name":"left"}`
	id, err := s.Keys.FromText(text)
	if back, _ := s.Keys.ToJSON(id); err != nil || string(id) != "left\x00ann" || string(back) != text {
		t.Errorf("%s is the id %q, %v, and is shown as %s", text, id, err, back)
	}
	if _, err := s.Keys.FromText("ann"); err == nil {
		t.Error("a key alone selects a timer")
	}
	if at, err := s.Values.ToJSON([]byte{0xac, 2, 42}); string(at) != `"1970-01-01T00:00:00.3Z"` {
		t.Errorf("the time is shown as %s, %v", at, err)
	}
}

func FuzzRows(f *testing.F) {
	f.Add([]byte{0xac, 2, 42})
	f.Add([]byte{1, 2})
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := decodeRow(b)
		if err != nil {
			return
		}
		encoded, _ := appendRow(nil, r)
		if again, err := decodeRow(encoded); err != nil || again != r || r.queued < 0 || r.queued > r.at {
			t.Errorf("%x is %+v, and after a round trip %+v, %v", b, r, again, err)
		}
	})
}
