// SPDX-License-Identifier: Apache-2.0

package mesh

import (
	"bufio"
	"bytes"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/broker/internal/beat"
)

// packets has the frames of each write, with "?" for a ping.
type packets []string

func (p *packets) Write(b []byte) (int, error) {
	var text []byte
	for r := bytes.NewReader(b); r.Len() > 0; {
		frame, err := readFrame(r)
		if err != nil {
			return 0, err
		}
		if text = append(text, frame...); len(frame) == 0 {
			text = append(text, '?')
		}
	}
	*p = append(*p, string(text))
	return len(b), nil
}

func TestPingsGoWithMessagesAndAloneWithoutThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, queue := &Mesh{cfg: Config{Timeout: pingsPerTimeout * time.Second}}, make(chan []byte)
		<-time.After(beat.Until(time.Second) + time.Millisecond)
		go func() {
			for _, message := range []byte("abcde") {
				queue <- []byte{message}
				<-time.After(time.Second / 2)
			}
		}()
		var got packets
		broken := m.writeQueued(bufio.NewWriter(&got), queue, nil, nil)
		if want := append(packets{"a", "b", "c?", "d", "e?"}, slices.Repeat(packets{"?"}, idlePings-1)...); broken || !slices.Equal(got, want) {
			t.Errorf("packets %v, broken %v; want %v", got, broken, want)
		}
	})
}
