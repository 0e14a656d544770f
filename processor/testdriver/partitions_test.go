// SPDX-License-Identifier: Apache-2.0

package testdriver_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/processor/testdriver"
	"github.com/millrace/millrace/topic"
)

type text = processor.Record[string, string]

var texts = topic.Of[string, string]("texts")

// seen adds a step that notes each value with the partition of its task.
func seen(s *kstream.KStream[string, string], name string) *[]string {
	var notes []string
	s.ProcessValues(name, func(pc *processor.Context[string, string], r text) error {
		notes = append(notes, fmt.Sprint(r.Value, pc.Partition()))
		return nil
	})
	return &notes
}

func TestABacklogIsMergedByTimeAndKeepsTheOrderOfEachPartition(t *testing.T) {
	top := processor.NewTopology("app")
	in := kstream.From(top, texts)
	direct, gathered := seen(in, "direct"), seen(in.Repartition("one", kstream.Partitions(1)), "gathered")
	d := testdriver.Partitioned(t, top, 3)
	d.LoadInto(texts, 2, text{Value: "a", Timestamp: 1}, text{Value: "d", Timestamp: 5}, text{Value: "e", Timestamp: 2})
	d.LoadInto(texts, 1, text{Value: "b", Timestamp: 3}, text{Value: "c", Timestamp: 5}, text{Value: "f", Timestamp: 6})
	if len(*direct) > 0 {
		t.Fatalf("%v were processed before Run", *direct)
	}
	d.Run()
	if want := []string{"a2", "b1", "c1", "d2", "e2", "f1"}; !slices.Equal(*direct, want) {
		t.Errorf("the order is %v, want %v", *direct, want)
	}
	if want := []string{"a0", "b0", "c0", "d0", "e0", "f0"}; !slices.Equal(*gathered, want) {
		t.Errorf("behind a topic of one partition the order is %v, want %v", *gathered, want)
	}
}

func TestAPipedRecordComesAfterTheBacklog(t *testing.T) {
	top := processor.NewTopology("app")
	notes := seen(kstream.From(top, texts), "seen")
	d := testdriver.Partitioned(t, top, 4)
	d.Load(texts, text{Key: "a", Value: "a", Timestamp: 9})
	d.Pipe(texts, text{Key: "c", Value: "c", Timestamp: 1})
	if want := []string{"a0", "c2"}; !slices.Equal(*notes, want) { // as the Java client places these keys
		t.Errorf("the order is %v, want %v", *notes, want)
	}
}

func TestALoadIntoAMissingPartitionEndsTheTest(t *testing.T) {
	top := processor.NewTopology("app")
	seen(kstream.From(top, texts), "seen")
	var tb testdriver.Panics
	defer tb.Done()
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, "partition 2 was chosen, and the topic has 2") {
			t.Errorf("the test ends with %q", got)
		}
	}()
	testdriver.Partitioned(&tb, top, 2).LoadInto(texts, 2, text{})
}
