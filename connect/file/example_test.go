// SPDX-License-Identifier: Apache-2.0

package file_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/file"
)

// A worker turns a spreadsheet's CSV into a topic, and the topic into JSON lines.
func Example() {
	ctx, quiet := context.Background(), slog.New(slog.DiscardHandler)
	dir, err := os.MkdirTemp("", "example")
	check(err)
	defer os.RemoveAll(dir)
	in, out := filepath.Join(dir, "orders.csv"), filepath.Join(dir, "orders.jsonl")
	check(os.WriteFile(in, []byte("Orders of May\r\n\r\nid;zip;price\r\n1;01234;2,50\r\n2;90210;12\r\n"), 0o644))

	b, err := broker.Open(ctx, broker.Config{Listen: "127.0.0.1:0", Logger: quiet})
	check(err)
	defer b.Close()
	w, err := connect.Start(ctx, connect.Config{
		Brokers: []string{b.Addr()}, Logger: quiet, Plugins: file.Plugins(),
		Connectors: map[string]map[string]string{
			"in":  {"connector.class": "file-source", "path": in, "topic": "orders"},
			"out": {"connector.class": "file-sink", "path": out, "topics": "orders"},
		},
	})
	check(err)
	defer w.Close()
	check(w.Drain(ctx))

	text, err := os.ReadFile(out)
	check(err)
	fmt.Print(string(text))
	// Output:
	// {"id":1,"zip":"01234","price":2.50}
	// {"id":2,"zip":"90210","price":12}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
