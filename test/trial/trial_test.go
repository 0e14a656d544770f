// SPDX-License-Identifier: Apache-2.0

package trial_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/trial"
)

func TestATrialReportsExactlyTheRowsThatAFixChanges(t *testing.T) { reportsTheFix(t, bundled(t)) }

func TestIntegrationATrialReportsExactlyTheRowsThatAFixChanges(t *testing.T) {
	reportsTheFix(t, kafkatest.Shared(t).Addr)
}

func reportsTheFix(t *testing.T, addr string) {
	s, scratch := newShop(t, addr), t.TempDir()
	t.Setenv("TMPDIR", scratch)
	s.produce(1500)
	s.deploy(s.topology(buggy), processor.End{})
	cluster, effects := s.describeCluster(), s.effects.Load()
	deployed := model(s.orders, buggy, s.closedBy())

	report := s.wantNoDifference(s.topology(buggy), trial.Options{})
	equal := int64(0)
	for _, r := range report.Results {
		if r.Equal == 0 || r.Pending > 0 {
			t.Errorf("%s has no equal rows, or pending ones:\n%v", r.Name, report)
		}
		if !r.Store {
			equal += r.Equal
		}
	}
	if equal != int64(len(deployed)) || report.Records != 1500 || len(report.Results) != 6 {
		t.Errorf("want 1500 records, 3 stores, and %d equal rows in 3 topics:\n%v", len(deployed), report)
	}

	report, rows := s.try(s.topology(fixed), trial.Options{})
	s.wantRows(rows, deployed, model(s.orders, fixed, s.closedBy()), 0, math.MaxInt64)
	if fees := s.result(report, "fees"); len(fees.Examples) != 9 || s.result(report, "store totals").Changed != s.result(report, "totals").Changed {
		t.Errorf("want three examples of each kind, and equal counts for the store and its topic:\n%v", report)
	}

	if diff := cmp.Diff(cluster, s.describeCluster()); diff != "" {
		t.Errorf("the trials have changed the cluster:\n%s", diff)
	}
	if left := must(os.ReadDir(scratch)); len(left) > 0 || s.effects.Load() != effects {
		t.Errorf("the trials have left the files %v, and had %d side effects", left, s.effects.Load()-effects)
	}
}

// describeCluster lists the end offsets, groups, committed offsets and transactional ids that have the shop's name.
func (s *shop) describeCluster() (lines []string) {
	ctx := s.Context()
	ends := must(s.admin.ListEndOffsets(ctx))
	ends.Each(func(o kadm.ListedOffset) { lines = append(lines, fmt.Sprint(o.Topic, o.Partition, o.Offset)) })
	lines = append(lines, must(s.admin.ListGroups(ctx)).Groups()...)
	must(s.admin.FetchOffsets(ctx, s.app)).Each(func(o kadm.OffsetResponse) { lines = append(lines, fmt.Sprint(o.Offset)) })
	lines = append(lines, must(s.admin.ListTransactions(ctx, nil, nil)).TransactionalIDs()...)
	slices.Sort(lines)
	return slices.DeleteFunc(lines, func(line string) bool { return !strings.Contains(line, s.app) })
}

func TestTheSameVersionDoesNotDifferUnderLoad(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t))
	s.produce(600)
	s.deploy(s.topology(buggy), processor.End{})
	running := must(millrace.Start(t.Context(), s.topology(buggy), s.cfg))
	defer func() { must(0, running.Close(t.Context())) }()
	load, stop := context.WithCancel(t.Context())
	var feeding sync.WaitGroup
	defer feeding.Wait()
	defer stop()
	feeding.Go(func() {
		for pace := time.Tick(10 * time.Millisecond); load.Err() == nil; <-pace {
			s.produce(3)
		}
	})
	for range testkit.Size(1, 3, 30) {
		if report := s.wantNoDifference(s.topology(buggy), trial.Options{}); s.result(report, "minutes").Equal < 100 {
			t.Errorf("few windows are compared:\n%v", report)
		}
	}
	if report, _ := s.try(s.topology(fixed), trial.Options{}); s.result(report, "fees").Changed == 0 || running.App.Err() != nil {
		t.Errorf("the fix changes nothing, or the deployed version has failed with %v:\n%v", running.App.Err(), report)
	}
}

func TestRowsThatTheDeployedVersionHasNotReachedArePending(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t))
	s.produce(900)
	s.deploy(s.topology(fixed), processor.End{Time: time.UnixMilli(s.start + 880_000)})
	report := s.wantNoDifference(s.topology(fixed), trial.Options{})
	all := int64(len(slices.DeleteFunc(slices.Clone(s.orders), func(o order) bool { return fixed(o) == 0 })))
	if fees, totals := s.result(report, "fees"), s.result(report, "totals"); fees.Pending == 0 || fees.Equal+fees.Pending != all || totals.Pending == 0 || totals.Equal == 0 {
		t.Errorf("want %d fees, and both equal and pending rows:\n%v", all, report)
	}
}

func TestAFinishedApplicationIsComparedWithItsLastWindows(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t))
	s.produce(300)
	s.deploy(s.topology(buggy), processor.End{Finish: true})
	deployed, tried := model(s.orders, buggy, math.MaxInt64), model(s.orders, fixed, math.MaxInt64)
	s.produce(30)
	_, rows := s.try(s.topology(fixed), trial.Options{})
	s.wantRows(rows, deployed, tried, 0, math.MaxInt64)
}

func TestARangeSelectsRowsWithoutChangingThem(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t))
	s.produce(1500)
	s.deploy(s.topology(buggy), processor.End{})
	from, until := s.start+630_000, s.start+1_470_000
	_, rows := s.try(s.topology(fixed), trial.Options{From: time.UnixMilli(from), Until: time.UnixMilli(until)})
	s.wantRows(rows, model(s.orders, buggy, s.closedBy()), model(s.orders, fixed, s.closedBy()), from, until)
}

func (s *shop) deleteBefore(topic string, offset int64) {
	var before kadm.Offsets
	for p := range int32(partitions) {
		before.AddOffset(s.name(topic), p, offset, -1)
	}
	if err := must(s.admin.DeleteRecords(s.Context(), before)).Error(); err != nil {
		s.Fatal(err)
	}
}

func TestDeletedInputAndResultsAreNoDifference(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t))
	must(s.admin.CreateTopic(t.Context(), partitions, 1, map[string]*string{"retention.bytes": new("1000000")}, s.name("fees")))
	s.produce(1500)
	s.deploy(s.topology(buggy), processor.End{})
	s.deleteBefore("orders", 110)
	s.deleteBefore("fees", 200)
	report := s.wantNoDifference(s.topology(buggy), trial.Options{})
	fees, minutes := s.result(report, "fees"), s.result(report, "minutes")
	if fees.Equal < 500 || fees.Outside == 0 || minutes.Equal < 300 || minutes.Outside == 0 || !strings.Contains(s.result(report, "totals").Skipped, "has lost") {
		t.Errorf("want the later fees and windows compared, and the totals skipped:\n%v", report)
	}
}

func TestARepeatedRecordDiffersOnlyUnderExactlyOnce(t *testing.T) {
	t.Parallel()
	s := newShop(t, bundled(t))
	s.produce(20)
	s.deploy(s.fees(fixed), processor.End{})
	o := s.orders[slices.IndexFunc(s.orders, func(o order) bool { return fixed(o) > 0 })]
	again := &kgo.Record{Topic: s.name("fees"), Key: []byte(o.Customer), Value: fmt.Append(nil, fixed(o)), Timestamp: time.UnixMilli(o.At)}
	must(s.client.ProduceSync(t.Context(), again).First())
	if report, _ := s.try(s.fees(fixed), trial.Options{}); s.result(report, "fees").Missing != 1 {
		t.Errorf("want one missing record:\n%v", report)
	}
	s.cfg.Engine.Guarantee = processor.AtLeastOnce
	if report := s.wantNoDifference(s.fees(fixed), trial.Options{}); s.result(report, "fees").Duplicates != 1 {
		t.Errorf("want one duplicate:\n%v", report)
	}
}

func (s *shop) fees(fee version) *processor.Topology {
	t, orders := s.source()
	orders.Map(func(_ string, o order) (string, int64) { return o.Customer, fee(o) }).To(s.numbers("fees"))
	return t
}

func TestATrialThatCannotProveAnythingFails(t *testing.T) {
	s, scratch := newShop(t, bundled(t)), t.TempDir()
	t.Setenv("TMPDIR", scratch)
	wantError := func(ctx context.Context, topology *processor.Topology, options trial.Options, want string) {
		t.Helper()
		if _, err := millrace.Trial(ctx, topology, s.cfg, options); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Trial = %v, want an error with %q", err, want)
		}
	}
	wantError(t.Context(), s.fees(fixed), trial.Options{}, "is deployed")
	s.produce(20)
	started := s.fees(fixed)
	s.deploy(started, processor.End{})
	wantError(t.Context(), started, trial.Options{}, "has been started")
	wantError(t.Context(), s.fees(fixed), trial.Options{From: time.Now()}, trial.ErrNothingCompared.Error())
	wantError(t.Context(), s.fees(fixed), trial.Options{From: time.Now(), Until: time.UnixMilli(1)}, "is empty")
	wantError(t.Context(), s.fees(func(order) int64 { panic("a new bug") }), trial.Options{}, "a new bug")
	ctx, interrupt := context.WithCancelCause(t.Context())
	defer interrupt(nil)
	wantError(ctx, s.fees(func(order) int64 { interrupt(errors.New("interrupted")); return 0 }), trial.Options{}, "")
	if left := must(os.ReadDir(scratch)); len(left) > 0 {
		t.Errorf("the trials have left %v", left)
	}
}
