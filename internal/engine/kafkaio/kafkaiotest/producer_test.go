// SPDX-License-Identifier: Apache-2.0

package kafkaiotest_test

import (
	"testing"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/kafkaio/kafkaiotest"
)

func TestABarrierAcknowledgesWhatIsBeforeItAlone(t *testing.T) {
	c := kafkaiotest.New("c")
	c.Create("t", 1, nil)
	k, err := c.Connect(kafkaio.Config{Group: "g"})
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	l, d := k.Producer(), kafkaio.NewDest("t", 0)
	c.Hold(true)
	for range 2 {
		for range 3 {
			if err := l.Append(d, nil, []byte("v"), 1, nil); err != nil {
				t.Fatal(err)
			}
		}
		l.Barrier(func(err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	if err := l.Append(d, nil, []byte("v"), 1, nil); err != nil {
		t.Fatal(err)
	}
	c.Hold(false)
	c.Wait()
	if d.Last() != 5 {
		t.Errorf("offset %d is acknowledged, want 5", d.Last())
	}
}
