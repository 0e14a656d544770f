// SPDX-License-Identifier: Apache-2.0

package redis_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/redis"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

// A drain runs a source of the stream "s" again and again, each time until it has nothing more to read.
type drain struct {
	*connecttest.Output
	t      *testing.T
	source redis.Source
	task   *connecttest.Task
	log    strings.Builder
	seen   int
}

var errIdle = errors.New("idle")

func (d *drain) Commit() error { return errors.Join(d.Output.Commit(), errIdle) }

func (s *server) drain(source redis.Source) *drain {
	source.URL, source.Streams = s.url, []string{"s"}
	d := &drain{Output: connecttest.NewOutput(), t: s.t, source: source, task: connecttest.NewTask(s.t)}
	d.task.Log = slog.New(slog.NewTextHandler(&d.log, nil))
	return d
}

func (d *drain) run() error {
	defer d.Crash()
	return d.source.Read(d.t.Context(), d.task.Task, d)
}

// gives expects the new records of a run, as "key value".
func (d *drain) gives(want ...string) {
	d.t.Helper()
	if err := d.run(); !errors.Is(err, errIdle) {
		d.t.Fatal(err)
	}
	var got []string
	for _, r := range d.Records()[d.seen:] {
		got = append(got, strings.TrimSpace(fmt.Sprintf("%s %s", r.Key, r.Value)))
	}
	d.seen += len(got)
	check(d.t, differ(want, got))
}

// fill adds entries whose ids and fields v are these numbers, and returns the latter.
func (s *server) fill(from, to int) (values []string) {
	pipe := s.client.Pipeline()
	for i := from; i <= to; i++ {
		pipe.Do(s.t.Context(), "XADD", "s", i, "v", i)
		values = append(values, fmt.Sprint(i))
	}
	_, err := pipe.Exec(s.t.Context())
	check(s.t, err)
	return values
}

func TestEntriesBecomeRecords(t *testing.T) {
	s := start(t)
	d := s.drain(redis.Source{KeyField: "k"})
	d.gives()
	for _, entry := range []string{`1700000000000-1 z "1" k key a 2`, "* k gone", "* a \xff", "* a 1 a 2", "* b 3"} {
		s.do("XADD s " + entry)
	}
	d.gives(`key {"z":"\"1\"","a":"2"}`, "gone", `{"b":"3"}`)
	wantRejected(t, d.task, "not UTF-8", "twice")
	check(t, differ(connect.Header{Key: "redis.field.a", Value: []byte{0xff}}, d.task.Rejected()[0].Record.Headers[2]))
	first := d.Records()[0]
	check(t, differ("1700000000000 [{redis.stream s} {redis.id 1700000000000-1}] true", fmt.Sprintf("%d %s %v", first.Timestamp, first.Headers, d.Records()[1].Value == nil)))

	d = s.drain(redis.Source{ValueField: "a"})
	d.gives("2", "\xff", "2")
	wantRejected(t, d.task, `no field "a"`, `no field "a"`)
}

func TestAStreamMayBeginAtItsEndOrAtAGivenID(t *testing.T) {
	s := start(t)
	s.fill(1, 3)
	d := s.drain(redis.Source{ValueField: "v", Start: "latest"})
	d.gives()
	d.gives(s.fill(4, 5)...)
	s.do("XTRIM s MINID 4")
	check(t, errors.Join(d.Mark(connect.PartOf("stream", "s"), map[string]string{"id": "3-0"}), d.Output.Commit()))
	d.gives("4", "5")
}

func TestTrimmingIsToldOnlyIfItPassesThePosition(t *testing.T) {
	s := start(t)
	all := s.fill(1, 2500)
	s.do("XTRIM s MINID 3")
	s.do("XDEL s 2500")
	d := s.drain(redis.Source{ValueField: "v"})
	d.gives(all[2:2499]...)
	s.fill(3001, 3002)
	s.do("XTRIM s MINID 3001")
	d.gives("3001", "3002")
	s.do("XTRIM s MAXLEN 0")
	d.gives()

	s.fill(3003, 3005)
	s.do("XTRIM s MAXLEN 1")
	wantError(t, d.run(), "2 entries after 3002-0 were trimmed")
	d.source.Gaps = "warn"
	d.gives("3005")
	d.gives()
	if got := strings.Count(d.log.String(), "2 entries after 3002-0"); got != 1 {
		t.Errorf("the gap is told %d times in %q", got, d.log.String())
	}
}

func TestAStreamThatIsMadeAnewIsTold(t *testing.T) {
	s := start(t)
	d := s.drain(redis.Source{ValueField: "v"})
	d.gives(s.fill(10, 12)...)
	for _, from := range []int{20, 1} {
		s.do("DEL s")
		d.gives()
		want := s.fill(from, from+4)
		d.source.Gaps = "fail"
		wantError(t, d.run(), "recreated")
		d.source.Gaps = "warn"
		d.gives(want...)
	}
	s.do("SET s text")
	wantError(t, d.run(), `stream "s": WRONGTYPE`)
}

func TestASourceWaitsForEntriesUntilItIsStopped(t *testing.T) {
	s := start(t)
	ctx, stop := context.WithCancel(t.Context())
	out, ended := connecttest.NewOutput(), make(chan error)
	go func() {
		ended <- redis.Source{URL: s.url, Streams: []string{"missing", "s"}}.Read(ctx, connecttest.NewTask(t).Task, out)
	}()
	connecttest.Await(t, "a blocked read", func() error { return differ(true, strings.Contains(s.do("INFO clients"), "blocked_clients:1")) })
	s.fill(1, 1)
	connecttest.Await(t, "the record", func() error { return differ(1, len(out.Records())) })
	stop()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("Read() = %v, want it canceled", err)
	}
}

func TestXDELIsToldOnlyIfTheEntryWasNotRead(t *testing.T) {
	s := start(t)
	d := s.drain(redis.Source{ValueField: "v"})
	d.gives(s.fill(1, 3)...)
	s.do("XDEL s 2")
	d.gives(s.fill(4, 4)...)

	s.fill(5, 7)
	s.do("XDEL s 6")
	wantError(t, d.run(), "1 entries up to 7-0 were deleted with XDEL")
	d.source.Gaps = "warn"
	d.gives("5", "7")
	d.source.Gaps = "fail"
	d.gives(s.fill(8, 8)...)
}
