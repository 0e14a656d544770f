// SPDX-License-Identifier: Apache-2.0

package concurrent

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

func TestRetryLaterIsRefusedOnAConcurrentStep(t *testing.T) {
	for name, step := range kinds {
		_, err := plan.GraphOf(topology(func(_ *processor.Topology, s stream) stream {
			return step(s, same).OnError(processor.Skip().RetryLater(time.Minute))
		})).Build()
		if err == nil || !strings.Contains(err.Error(), "use Retry") {
			t.Errorf("%s: Build = %v, want the advice to use Retry", name, err)
		}
	}
}

func TestRetryLaterWorksBeforeAndBehindACall(t *testing.T) {
	withEngine(t, "", func(r *rig) {
		began := time.Now()
		downFor := func(s stream, store string, d time.Duration) stream {
			return s.TryMapValues(func(v int64) (int64, error) {
				if time.Since(began) < d {
					return 0, errRefused
				}
				return v, nil
			}).OnError(processor.Fail().RetryLater(5 * time.Second).StoredIn(store))
		}
		input := numbered(100, 10, 0)
		for i := range input {
			input[i].Value = int64(200 - i)
		}
		r.send(0, input...)
		r.start(func(s stream) stream {
			return downFor(downFor(s, "before", time.Second).MapValuesAsync(4, sleepy), "behind", 7*time.Second)
		})
		pass(20 * time.Second)
		equal(r.T, "results", byKey(r.read("out")), byKey(input))
	})
}
