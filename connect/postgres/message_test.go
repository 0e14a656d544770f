// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"bytes"
	"encoding/binary"
	"testing"
)

func FuzzRowChange(f *testing.F) {
	f.Add([]byte("\x00\x00\x40\x00N\x00\x03nut\x00\x00\x00\x02ab"))
	f.Add([]byte("\x00\x00\x40\x00K\x00\x01t\x00\x00\x00\x00N\x00\x01n"))
	f.Add([]byte("\x00\x00\x40\x00O\x00\x01t\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, data []byte) {
		var m rowChange
		if m.parse(data) != nil {
			return
		}
		again := binary.BigEndian.AppendUint32(nil, m.relation)
		if m.old != 0 {
			again = appendFields(append(again, m.old), m.before)
		}
		if m.hasAfter {
			again = appendFields(append(again, 'N'), m.after)
		}
		if !bytes.Equal(again, data) {
			t.Fatalf("accepted bytes do not survive a round trip:\n% x\n% x", data, again)
		}
	})
}

func appendFields(dst []byte, fields []field) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(fields)))
	for _, f := range fields {
		switch {
		case f.unchanged:
			dst = append(dst, 'u')
		case f.text == nil:
			dst = append(dst, 'n')
		default:
			dst = append(binary.BigEndian.AppendUint32(append(dst, 't'), uint32(len(f.text))), f.text...)
		}
	}
	return dst
}

func TestMoneyOfAnyLocaleIsANumber(t *testing.T) {
	for _, c := range []struct {
		text  string
		scale int
		want  string
	}{{"$0.05", 2, "0.05"}, {"-1.234,50 \u20ac", 2, "-1234.50"}, {"($1,234.50)", 2, "-1234.50"}, {"\uffe51,234", 0, "1234"}, {"KD 1.250-", 3, "-1.250"}} {
		if got := appendMoney(nil, []byte(c.text), c.scale); string(got) != c.want {
			t.Errorf("appendMoney(%q, %d) = %s, want %s", c.text, c.scale, got, c.want)
		}
	}
}
