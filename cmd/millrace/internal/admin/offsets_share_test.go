// SPDX-License-Identifier: Apache-2.0

package admin_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli/clitest"
	"github.com/millrace/millrace/internal/kafka/admin/groups"
)

func TestShareGroupsAreDescribedResetAndDeleted(t *testing.T) {
	f := clitest.Broker(t)
	must(t, f, "topics create jobs --partitions 2 --config retention.ms=-1")
	must(t, f, "configs alter group workers --set share.auto.offset.reset=earliest")
	produce(t, f, "jobs", "a", "b", "c")
	cl, err := f.Client(t.Context(), kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	recs := cl.PollFetches(t.Context()).Records()
	cl.MarkAcks(kgo.AckAccept, recs[0], recs[2])
	if err := cl.FlushAcks(t.Context()); err != nil {
		t.Fatal(err)
	}
	describe := func() groups.Progress { return decode[[]groups.Progress](t, f, "groups describe workers")[0] }
	if d := describe(); d.Type != "share" || len(d.Members) != 1 || d.Lag != 1 || d.Partitions[0].Committed != 1 {
		t.Errorf("with the second record unfinished: %+v", d)
	}
	cl.Close()
	must(t, f, "offsets reset workers --all-topics --to-earliest --execute")
	if d := describe(); d.Lag != 3 {
		t.Errorf("after the reset: %+v", d)
	}
	if _, err := run(t, f, "offsets delete workers --topic jobs:0 --execute"); err == nil || !strings.Contains(err.Error(), "whole topics") {
		t.Errorf("delete the offset of one partition: %v", err)
	}
	must(t, f, "offsets delete workers --topic jobs --execute")
	if d := describe(); len(d.Partitions) > 0 {
		t.Errorf("after the deletion: %+v", d)
	}
	must(t, f, "groups delete workers")
}
