// SPDX-License-Identifier: Apache-2.0

package sqltest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

// SurvivesKills inserts rows without keys while it kills the worker and the database server, and expects each row
// exactly once. The connector is configured to skip bad records, so a row would be missing if the sink mistook an
// outage for a bad record. TestMain must call connecttest.Main.
func (target Target) SurvivesKills(t *testing.T, server *connecttest.Process) {
	const partitions, perRound = 3, 3000
	rounds := 2
	if testkit.Long() {
		rounds = 30
	}
	b, random := connecttest.Broker(t), testkit.Rand(t)
	b.CreateTopic("killed", partitions)
	worker := connecttest.Worker(t, b.Addr, map[string]map[string]string{"killed": {
		"connector.class": "sql", "topics": "killed", "url": target.Sink.URL, "tasks.max": "2",
		"batch.size": "20", "offset.flush.interval.ms": "50", "errors.tolerance": "all",
	}})
	await := func(query string) {
		t.Helper()
		connecttest.Await(t, query, func() error {
			if got, _, err := target.Query(query); err != nil || !slices.Equal(got, []string{"1"}) {
				return fmt.Errorf("it gives %q, %w", got, err)
			}
			return nil
		})
	}
	for round := range rounds {
		records := make([]connect.Record, perRound)
		for i := range records {
			records[i] = connect.Record{Topic: "killed", Partition: int32(i % partitions), Value: fmt.Appendf(nil, `{"n":%d,"c%d":1}`, round*perRound+i, round)}
		}
		b.Produce(records...)
		await(fmt.Sprintf("SELECT 1 FROM killed HAVING COUNT(*) > %d", round*perRound+random.IntN(perRound/2)))
		victim := []*connecttest.Process{server, worker}[round%2]
		victim.Kill()
		victim.Start()
	}
	await(fmt.Sprintf("SELECT 1 FROM killed HAVING COUNT(DISTINCT n) = %d", rounds*perRound))
	if got, _, err := target.Query("SELECT COUNT(*) FROM killed"); err != nil || got[0] != fmt.Sprint(rounds*perRound) {
		t.Errorf("the table has %q rows (%v), want %d", got, err, rounds*perRound)
	}
}
