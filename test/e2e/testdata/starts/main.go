// SPDX-License-Identifier: Apache-2.0

// Starts is the README's program. The environment variable START selects how it starts the application. It configures
// nothing but addresses and a directory.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strings"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

func main() {
	name := os.Getenv("NAME")
	t := processor.NewTopology(name)
	kstream.From(t, topic.Unkeyed[string](name+".lines")).
		FlatMapValues(strings.Fields).
		GroupBy("by-word", func(_ topic.NoKey, word string) string { return word }).
		Count("counts").
		To(topic.Of[string, int64](name + ".word-counts"))
	if os.Getenv("START") == "Main after a parse" { // programs that use glog parse the flags themselves
		_ = flag.CommandLine.Parse(nil)
	}
	if strings.HasPrefix(os.Getenv("START"), "Main") {
		millrace.Main(t)
		return
	}
	var cfg millrace.Config
	flag.StringVar(&cfg.Data, "data", "", "")
	flag.StringVar(&cfg.Listen, "listen", "", "")
	brokers := flag.String("brokers", "", "")
	flag.Parse()
	cfg.Brokers = strings.Fields(*brokers)
	fmt.Fprintln(os.Stderr, run(context.Background(), t, cfg))
	os.Exit(1)
}

func run(ctx context.Context, t *processor.Topology, cfg millrace.Config) error {
	if os.Getenv("START") == "Run" {
		return millrace.Run(ctx, t, cfg)
	}
	in, err := millrace.Start(ctx, t, cfg)
	if err != nil {
		return err
	}
	<-in.App.Done()
	return in.Close(ctx)
}
