// SPDX-License-Identifier: Apache-2.0

// Feed sends generated input to examples/rides. Start that program first, because it creates the topics. The input's
// event times end at the last full hour. A second run would send the same period again, so its records would be late.
// With --dir, feed writes the input to files instead.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/examples/rides/input"
)

var (
	brokers = flag.String("brokers", "127.0.0.1:9092", "addresses `host:port,...` of the brokers")
	dir     = flag.String("dir", "", "write files into this `directory`, instead of sending")
	seed    = flag.Uint64("seed", 1, "seed of the random choices")
	span    = flag.Duration("span", 6*time.Hour, "event time that the input covers")
	speed   = flag.Float64("speed", 600, "seconds of event time to send per second")
)

func main() {
	flag.Parse()
	if err := feed(); err != nil {
		fmt.Fprintln(os.Stderr, "feed:", err)
		os.Exit(1)
	}
}

func feed() error {
	if *span <= 0 || *speed <= 0 {
		return errors.New("--span and --speed must be above 0")
	}
	end := time.Now().Truncate(time.Hour)
	history := input.History(*seed, end.Add(-*span), end)
	if *dir != "" {
		fmt.Println("writing", len(history), "records")
		return input.Write(*dir, history)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(*brokers, ",")...))
	if err != nil {
		return err
	}
	defer client.Close()
	ctx := context.Background()
	if err := client.Ping(ctx); err != nil {
		return err
	}
	fmt.Println("sending", len(history), "records")
	return input.Send(ctx, client, history, *speed)
}
