// SPDX-License-Identifier: Apache-2.0

package millrace_test

import (
	"context"
	"fmt"
	"hash/crc32"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/runtime/link"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// TestAJoinTellsOfKeysInOtherPartitions fills the topics of a join as clients with one hash
// and another do.
func TestAJoinTellsOfKeysInOtherPartitions(t *testing.T) {
	const partitions, keys = 4, 100
	java := kgo.StickyKeyPartitioner(nil).ForTopic("")
	murmur2 := func(key string) int32 { return int32(java.Partition(&kgo.Record{Key: []byte(key)}, partitions)) }
	crc := func(key string) int32 { return int32(crc32.ChecksumIEEE([]byte(key)) % partitions) }
	for name, c := range map[string]struct {
		users, orders func(key string) int32
		repartition   bool   // the users
		warns         string // of the topics
	}{
		"users by CRC-32":              {crc, murmur2, false, "topics=[users] joined_with=orders"},
		"orders by CRC-32":             {murmur2, crc, false, "topics=[orders] joined_with=users"},
		"both by murmur2":              {murmur2, murmur2, false, ""},
		"both by CRC-32":               {crc, crc, false, ""},
		"users by CRC-32, repartition": {crc, murmur2, true, ""},
		"both by CRC-32, repartition":  {crc, crc, true, "topics=[orders] joined_with=shop-users-repartition"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			top := processor.NewTopology("shop")
			read := 2 * keys
			var users *ktable.KTable[string, string]
			if c.repartition {
				read += keys
				users = kstream.From(top, topic.Of[string, string]("users")).Repartition("users").ToTable("known-users")
			} else {
				users = ktable.From(top, "known-users", topic.Of[string, string]("users"))
			}
			kstream.From(top, topic.Of[string, string]("orders")).
				JoinTable(users, func(order, user string) string { return order + user }).
				To(topic.Of[string, string]("out"))
			log := &lines{}
			in, err := millrace.Start(ctx, top, millrace.Config{
				Partitions: partitions, Engine: processor.Config{Logger: slog.New(slog.NewTextHandler(log, nil))},
			})
			if err != nil {
				t.Fatal(err)
			}
			defer in.Close(context.Background()) //nolint:errcheck // the log is what counts
			client, err := in.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			var records []*kgo.Record
			for i := range keys {
				key := fmt.Sprintf("user-%d", i)
				records = append(records,
					&kgo.Record{Topic: "users", Partition: c.users(key), Key: []byte(key), Value: []byte("u")},
					&kgo.Record{Topic: "orders", Partition: c.orders(key), Key: []byte(key), Value: []byte("o")})
			}
			if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
				t.Fatal(err)
			}
			until(t, "all records are processed", func() bool { return in.App.Progress().Records == int64(read) })
			misplaced := in.App.Progress().Misplaced
			const warning = "records with equal keys do not meet"
			switch text := log.String(); {
			case c.warns == "" && (misplaced != 0 || strings.Contains(text, warning)):
				t.Errorf("%d topics are misplaced, want none:\n%s", misplaced, text)
			case c.warns != "" && (misplaced != 1 || strings.Count(text, warning) != 1 || !strings.Contains(text, c.warns+` step="join`)):
				t.Errorf("%d topics are misplaced, want one, and a warning with %s:\n%s", misplaced, c.warns, text)
			}
		})
	}
}

// The store has the key as the application encodes it, but the producer's bytes have chosen the partition.
func TestAJoinTellsOfJSONKeysWithOtherSpaces(t *testing.T) {
	t.Run("on one side", func(t *testing.T) { joinWithSpacedUsers(t, `{"N":%d}`, 0) })
	t.Run("on both sides, by two hashes", func(t *testing.T) { joinWithSpacedUsers(t, `{"N": %d}`, 1) })
}

// joinWithSpacedUsers expects a warning of users that lie shift partitions behind those of their bytes.
func joinWithSpacedUsers(t *testing.T, orderKey string, shift int32) {
	t.Parallel()
	type id struct{ N int }
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	top, log := processor.NewTopology("shop"), &lines{}
	kstream.From(top, topic.JSON[id, int]("orders")).JoinTable(ktable.From(top, "users", topic.JSON[id, int]("users")), func(a, b int) int { return a + b })
	in, err := millrace.Start(ctx, top, millrace.Config{Partitions: 4, Engine: processor.Config{Logger: slog.New(slog.NewTextHandler(log, nil))}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := in.Close(context.Background()); err != nil {
			t.Error(err)
		}
	}()
	client, err := in.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var records []*kgo.Record
	for i := range 50 {
		user, order := fmt.Appendf(nil, `{"N": %d}`, i), fmt.Appendf(nil, orderKey, i)
		records = append(records,
			&kgo.Record{Topic: "users", Partition: (link.PartitionFor(user, 4) + shift) % 4, Key: user, Value: []byte("1")},
			&kgo.Record{Topic: "orders", Partition: link.PartitionFor(order, 4), Key: order, Value: []byte("1")})
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	until(t, "all records are processed", func() bool { return in.App.Progress().Records == int64(len(records)) })
	if text := log.String(); !strings.Contains(text, "topics=[users] joined_with=orders") {
		t.Errorf("no warning of the users:\n%s", text)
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
