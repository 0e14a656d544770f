// SPDX-License-Identifier: Apache-2.0

package kafkaio_test

import (
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/internal/engine/kafkaio"
)

// A commit waits for the last barrier of a lane, and somebody else may have asked for one since
// the records of the commit were appended.
func TestABarrierWaitsForWhatIsBeforeTheLastOne(t *testing.T) {
	onBrokers(t, func(t *testing.T, cfg kafkaio.Config) {
		k := open(t, cfg)
		topic := cfg.Group + "-barriers"
		create(t, k, topic, 1, nil)
		l, d := k.Producer(), kafkaio.NewDest(topic, kafkaio.AnyPartition)
		if err := l.Append(d, []byte("k"), []byte("v"), 1, nil); err != nil {
			t.Fatal(err)
		}
		var acknowledged atomic.Bool
		l.Barrier(func(error) { acknowledged.Store(true) })
		reached := make(chan bool, 1)
		l.Barrier(func(error) { reached <- acknowledged.Load() })
		if !<-reached {
			t.Error("the second barrier is reached before the record is acknowledged")
		}
	})
}
