// SPDX-License-Identifier: Apache-2.0

package redis_test

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/redis"
)

// A worker copies a stream into a topic, and keeps the last entry of each user in a hash for a day.
func Example() {
	w, err := connect.Start(context.Background(), connect.Config{
		Brokers: []string{"localhost:9092"},
		Plugins: redis.Plugins(),
		Connectors: map[string]map[string]string{
			"in":  {"connector.class": "redis-source", "url": "redis://localhost", "streams": "clicks", "key.field": "user", "topic": "clicks"},
			"out": {"connector.class": "redis-sink", "url": "redis://localhost", "topics": "clicks", "type": "hash", "ttl": "24h"},
		},
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer w.Close()
	<-w.Done()
}

func ExampleSink_Check() {
	fmt.Println(redis.Sink{URL: "redis://localhost", Key: "user:${id}", TTL: time.Hour}.Check())
	// Output: key: ${id} is none of ${topic}, ${partition}, ${key} and ${key.FIELD}
}
