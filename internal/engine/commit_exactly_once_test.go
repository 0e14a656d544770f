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

// A record that is tried again and again must not lose its transaction before its policy is at its end.
func TestTransactionsLastAsLongAsRetries(t *testing.T) {
	for _, c := range []struct {
		policy plan.Policy
		want   time.Duration
	}{
		{plan.Policy{}, 30 * time.Second},
		{plan.Policy{Retries: 3, BackoffMs: 10_000}, 45 * time.Second},
		{plan.Policy{Retries: 1_000_000_000, BackoffMs: 1}, 45 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			brokers, got := cluster(1), time.Duration(0)
			a := app(t, brokers, counting(t, "n"), func(cfg *engine.Config) {
				cfg.Guarantee, cfg.Policies[plan.Processing] = engine.ExactlyOnce, c.policy
				cfg.Connect = func(lc kafkaio.Config) (kafkaio.Cluster, error) {
					got = lc.TransactionTimeout
					return brokers.Connect(lc)
				}
			})
			if err := closeApp(a); err != nil {
				t.Fatal(err)
			}
			if got != c.want {
				t.Errorf("%+v: transactions last %s, want %s", c.policy, got, c.want)
			}
		})
	}
}
