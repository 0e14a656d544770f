// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

func TestTopicsThatKcatHasWrittenJoinOrTheProgramStops(t *testing.T) {
	testkit.Program(t, "kcat")
	const keys = 100
	for name, c := range map[string]struct{ users, orders, stop string }{
		"both by default":    {"consistent_random", "consistent_random", ""},
		"both by FNV-1a":     {"fnv1a_random", "fnv1a_random", ""},
		"only one as Java's": {"murmur2_random", "consistent_random", "partitioner=murmur2_random"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			top, joined := processor.NewTopology("shop"), make(chan struct{}, keys)
			kstream.From(top, topic.Of[string, string]("orders")).
				JoinTable(ktable.From(top, "known-users", topic.Of[string, string]("users")), func(order, user string) string {
					joined <- struct{}{}
					return order + user
				})
			in, err := millrace.Start(t.Context(), top, millrace.Config{Listen: "127.0.0.1:0", Engine: processor.Config{Logger: slog.New(slog.DiscardHandler)}})
			if err != nil {
				t.Fatal(err)
			}
			defer in.Close(context.Background()) //nolint:errcheck // App.Err is what counts
			produce := func(name, partitioner string) {
				shell(t, fmt.Sprintf("seq %d | sed 's/.*/user-&:v/' | kcat -P -K: -b %s -t %s -X partitioner=%s", keys, in.BrokerAddr(), name, partitioner))
			}
			produce("users", c.users)
			testkit.Until(t, "the users are read", func() bool { return in.App.Err() != nil || in.App.Progress().Records == keys })
			produce("orders", c.orders)
			testkit.Until(t, "the orders are read", func() bool { return in.App.Err() != nil || in.App.Progress().Records == 2*keys })
			switch err := in.App.Err(); {
			case c.stop == "" && (err != nil || len(joined) != keys):
				t.Errorf("%d of %d orders have met their user: %v", len(joined), keys, err)
			case c.stop != "" && (err == nil || !strings.Contains(err.Error(), c.stop)):
				t.Errorf("%d of %d orders have met their user, and the error is %v; want one with %q", len(joined), keys, err, c.stop)
			}
		})
	}
}

// TestCommandsPutKeysWhereJoinsFindThem reads the commands of pages and examples.
func TestCommandsPutKeysWhereJoinsFindThem(t *testing.T) {
	files := []string{"README.md"}
	for _, pattern := range []string{"docs/*/*.md", "examples/*/*.go", "examples/*/*.md"} {
		found, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, found...)
	}
	keyed := regexp.MustCompile(`kcat .*-P.* -[Kk]`)
	commands := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			if !keyed.MatchString(line) {
				continue
			}
			commands++
			if !strings.Contains(line, "-X partitioner=murmur2_random") {
				t.Errorf("%s: a command produces keys without -X partitioner=murmur2_random: %s", file, line)
			}
		}
	}
	if commands == 0 {
		t.Error("no command produces keys")
	}
}
