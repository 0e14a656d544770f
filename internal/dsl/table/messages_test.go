// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/serde"
)

// survives checks that what an encoding accepts stays the same through it.
func survives[T any](t *testing.T, s serde.Serde[T], src []byte) {
	v, err := s.Decode(src)
	if err != nil {
		return
	}
	encoded, err := s.Append(nil, v)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := s.Decode(encoded); err != nil || fmt.Sprint(again) != fmt.Sprint(v) {
		t.Errorf("%s: %v comes back as %v (%v)", s.Name, v, again, err)
	}
}

func FuzzMessagesBetweenTasks(f *testing.F) {
	f.Add([]byte("\x03a\x04bc"))
	f.Add([]byte("\x01\x00\x00\x00\x02key"))
	f.Fuzz(func(t *testing.T, src []byte) {
		survives(t, changeSerde(serde.String), src)
		survives(t, responseSerde(serde.String), src)
		survives(t, serdeconv.Restore[subscription](subscriptionSerde), src)
	})
}

func TestMessagesKeepTheirBytes(t *testing.T) {
	check := func(want string) func([]byte, error) {
		return func(got []byte, err error) {
			if err != nil || string(got) != want {
				t.Errorf("got %q (%v), want %q", got, err, want)
			}
		}
	}
	check("\x00\x04bc")(changeSerde(serde.String).Append(nil, flow.Change[string]{New: opt.Some("bc")}))
	check("\x03f\x04bc")(responseSerde(serde.String).Append(nil, response[string]{foreign: []byte("f"), row: opt.Some("bc")}))
	check("\x04\x00\x00\x00\x02key")(serdeconv.Restore[subscription](subscriptionSerde).Append(nil, subscription{withdraw, 2, []byte("key")}))
}
