// SPDX-License-Identifier: Apache-2.0

package redis_test

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

// Entries go from a stream into a topic and back into a list, where a repeated or missing one would show. Change events
// with truncations go from three partitions into hashes.
func TestBothSidesAreEqualAfterKills(t *testing.T) {
	s := start(t, "--appendonly", "yes", "--appendfsync", "always")
	const perRound = 5000
	rounds := 3
	if testkit.Long() {
		rounds = 40
	}
	b, random := connecttest.Broker(t), testkit.Rand(t)
	b.CreateTopic("entries", 1)
	b.CreateTopic("rows", 3)
	worker := connecttest.Worker(t, b.Addr, map[string]map[string]string{
		"in":     {"connector.class": "redis-source", "url": s.url, "streams": "s", "value.field": "v", "topic": "entries"},
		"list":   {"connector.class": "redis-sink", "url": s.url, "topics": "entries", "type": "list", "errors.tolerance": "all"},
		"hashes": {"connector.class": "redis-sink", "url": s.url, "topics": "rows", "type": "hash", "tasks.max": "2", "errors.tolerance": "all"},
	})
	var values []string
	model := map[string]map[string]string{}
	for round := range rounds {
		var records []connect.Record
		for i := range perRound {
			id := strconv.Itoa(random.IntN(300))
			r, key := connect.Record{Topic: "rows", Key: []byte(id)}, "rows:"+id
			switch n := random.IntN(2000); {
			case n == 0:
				for p := range int32(3) {
					records = append(records, connect.Record{Topic: "rows", Partition: p, Value: []byte(event("t", "null"))})
				}
				clear(model)
				continue
			case n < 300:
				r.Value = []byte(event("d", "null"))
				delete(model, key)
			case model[key] != nil:
				r.Value, model[key]["b"] = []byte(event("u", fmt.Sprintf(`{"b":%d}`, i))), strconv.Itoa(i)
			default:
				r.Value, model[key] = []byte(event("c", fmt.Sprintf(`{"a":%d,"b":null}`, i))), map[string]string{"a": strconv.Itoa(i)}
			}
			records = append(records, r)
		}
		b.Produce(records...)
		values = append(values, s.fill(round*perRound+1, (round+1)*perRound)...)
		moment := int64(len(values) - perRound - random.IntN(perRound)/2 + random.IntN(perRound))
		connecttest.Await(t, "the moment to kill", func() error { return differ(true, s.client.LLen(t.Context(), "entries").Val() > moment) })
		victim := []*connecttest.Process{worker, s.Process}[(round+round/4)%2]
		victim.Kill()
		victim.Start()
	}
	connecttest.Await(t, "an equal list", func() error {
		if got := s.client.LRange(t.Context(), "entries", 0, -1).Val(); !slices.Equal(got, values) {
			return fmt.Errorf("it has %d values, want %d", len(got), len(values))
		}
		return nil
	})
	check(t, differ(len(values), len(b.Records("entries"))))
	connecttest.Await(t, "equal hashes", func() error { return differ(model, hashes(t, s.client)) })
}

func hashes(t *testing.T, client *goredis.Client) map[string]map[string]string {
	all := map[string]map[string]string{}
	for _, key := range client.Keys(t.Context(), "rows:*").Val() {
		all[key] = client.HGetAll(t.Context(), key).Val()
	}
	return all
}
