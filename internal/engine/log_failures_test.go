// SPDX-License-Identifier: Apache-2.0

package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

func TestTheLogTellsOfEachRecordThatAPolicyGoesOnWithout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, logs := cluster(1), &logBuffer{}
		bad := func(n int) {
			for range n {
				c.Append("in", kafkaio.AnyPartition, plan.Raw{Key: []byte("k"), Value: []byte("garbage")})
			}
		}
		bad(100)
		a := app(t, c, counting(t, "n"), logs.into, func(cfg *engine.Config) { cfg.Policies[plan.Decoding].Action = plan.Skip })
		time.Sleep(5500 * time.Millisecond)
		if logs.count("offset=0 ") != 1 || logs.count("offset=99 ") != 1 || logs.count("others=98") != 1 {
			t.Errorf("the first record, then all others in one line, are to be told of:\n%s", logs.buf.String())
		}
		bad(2)
		time.Sleep(100 * time.Millisecond)
		if err := closeApp(a); err != nil {
			t.Error(err)
		}
		if logs.count("offset=101 ") != 1 || logs.count("skipped a record") != 4 {
			t.Errorf("the last record is to be told of at the end:\n%s", logs.buf.String())
		}
	})
}
