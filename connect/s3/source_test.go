// SPDX-License-Identifier: Apache-2.0

package s3_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/s3"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

func TestTheSourceSendsOnlyWhatIsNew(t *testing.T) {
	s, out := newScene(t), connecttest.NewOutput()
	source := s3.Source{Location: s3.Location{Prefix: "in/"}}
	if _, err := s.read(source, out); err == nil || !strings.Contains(err.Error(), "s3://lake/in/: no object found") {
		t.Errorf("an empty prefix gives %v", err)
	}
	for key, content := range map[string]string{
		"in/b+ü #1.csv": "\ufeffid;price\r\n1;7,5\r\n", "in/sub/c.json": `[{"id":2}]`, "in/d.log": "one\n", "in/empty": "",
		"in/_SUCCESS": "x", "in/_temporary/a": "x", "in/.crc": "x", "inner": "x",
	} {
		s.put(key, content)
	}
	s.equal("the first run", must(s.read(source, out)), `{"id":1,"price":7.5}`, "one", `{"id":2}`)
	s.equal("the second run", must(s.read(source, out)))
	s.put("in/a.log", "sorts first")
	s.put("in/d.log", "one\ntwo\n")
	s.put("in/sub/c.json", `[{"id":3}]`)
	s.equal("after changes", must(s.read(source, out)), "sorts first", `{"id":3}`)
	if got := s.task.Rejected(); len(got) != 1 || !strings.Contains(got[0].Cause.Error(), "d.log: it is a new file, but begins with the text") {
		t.Errorf("an object that begins with the sent text gives %v", got)
	}
	source.Replaced = "resume"
	s.equal("when it is resumed", must(s.read(source, out)), "two")
	s.put("in/d.log", "one\ntwo\nthree\n")
	source.Replaced = "restart"
	s.equal("after a restart", must(s.read(source, out)), "one", "two", "three")
}

func TestTasksFollowTheirShareOfNewObjects(t *testing.T) {
	const objects, tasks = 12, 2
	s, outs := newScene(t), []*connecttest.Output{connecttest.NewOutput(), connecttest.NewOutput()}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, tasks) // one for each
	for i, out := range outs {
		task := connecttest.NewTask(t)
		task.Index, task.Count = i, tasks
		go func() {
			ended <- must(connect.Complete(s3.Source{Location: s.at, Follow: true, Poll: time.Millisecond})).Read(ctx, task.Task, out)
		}()
	}
	for i := range objects {
		s.put(fmt.Sprint(i), "line")
	}
	sent := func(i int) int { return len(outs[i].Records()) }
	connecttest.Await(t, "all objects", func() error {
		if sent(0)+sent(1) < objects {
			return errors.New("some are missing")
		}
		return nil
	})
	stop()
	if err := errors.Join(<-ended, <-ended); !errors.Is(err, context.Canceled) || sent(0)+sent(1) != objects || sent(0)*sent(1) == 0 {
		t.Errorf("the tasks have sent %d and %d of %d, %v", sent(0), sent(1), objects, err)
	}
}

// crasher commits at its first mark, and then fails.
type crasher struct{ *connecttest.Output }

func (c crasher) Mark(part connect.Part, position any) error {
	return errors.Join(c.Output.Mark(part, position), c.Commit(), errors.New("killed"))
}

func TestTheSourceGoesOnInTheMiddleOfAnObject(t *testing.T) {
	values := make([]string, 3000)
	for i := range values {
		values[i] = fmt.Sprintf(`{"n":%d,"text":"%0200d"}`, i, i)
	}
	for _, sink := range []s3.Sink{{}, {Compression: "gzip"}, {Format: "parquet"}} {
		s, out := newScene(t), connecttest.NewOutput()
		check(flush(s.writer(sink), records(0, values...)))
		err := must(connect.Complete(s3.Source{Location: s.at})).Read(background, s.task.Task, crasher{out})
		n := len(out.Records())
		if err == nil || n == 0 || n == len(values) {
			t.Fatalf("%s: %d records before the crash, %v", s.names(), n, err)
		}
		s.equal(s.names()[0], must(s.read(s3.Source{}, out)), values[n:]...)
	}
}

func TestADamagedObjectIsRejectedButABrokenDownloadIsNot(t *testing.T) {
	for _, sink := range []s3.Sink{{}, {Compression: "gzip"}, {Format: "parquet"}} {
		s, out := newScene(t), connecttest.NewOutput()
		check(flush(s.writer(sink), records(0, `{"n":1}`, `{"n":2}`)))
		key := s.names()[0]
		s.intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			whole := httptest.NewRecorder()
			next.ServeHTTP(whole, r)
			maps.Copy(w.Header(), whole.Header())
			if r.URL.RawQuery == "" {
				whole.Body.Truncate(whole.Body.Len() - 4)
			}
			_, _ = whole.Body.WriteTo(w)
		})
		if got, err := s.read(s3.Source{}, out); err == nil || len(got) > 0 || len(s.task.Rejected()) > 0 {
			t.Fatalf("%s, cut off: %q, %v, rejected %v", key, got, err, s.task.Rejected())
		}
		s.hook.Store(nil)
		s.equal(key, must(s.read(s3.Source{}, out)), `{"n":1}`, `{"n":2}`)

		content := s.get(key)
		s.put("cut/"+key, string(content[:len(content)-4]))
		must(s.read(s3.Source{}, out))
		if got := s.task.Rejected(); len(got) != 1 || !strings.Contains(got[0].Cause.Error(), "s3://lake/cut/"+key) {
			t.Errorf("%s, damaged: rejected %v", key, got)
		}
	}
}

func TestAnArchivedObjectIsRejectedOnceAndReadAfterItsRestore(t *testing.T) {
	for _, sink := range []s3.Sink{{}, {Compression: "gzip"}, {Format: "parquet"}} {
		s, out := newScene(t), connecttest.NewOutput()
		check(flush(s.writer(sink), records(0, `{"n":1}`)))
		archived := s.names()[0]
		s.put("z.log", "recent")
		var requests atomic.Int32
		s.intercept(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			if strings.HasSuffix(r.URL.Path, archived) && requests.Add(1) <= 3 {
				refuse(w, http.StatusForbidden, "InvalidObjectState")
				return
			}
			next.ServeHTTP(w, r)
		})
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() {
			ended <- must(connect.Complete(s3.Source{Location: s.at, Follow: true, Poll: time.Millisecond})).Read(ctx, s.task.Task, out)
		}()
		connecttest.Await(t, "both objects", func() error {
			if len(out.Records()) < 2 && len(ended) == 0 {
				return errors.New("one is missing")
			}
			return nil
		})
		stop()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Fatalf("%s: Read() = %v", archived, err)
		}
		s.equal("records", []string{string(out.Records()[0].Value), string(out.Records()[1].Value)}, "recent", `{"n":1}`)
		if got := s.task.Rejected(); len(got) != 1 || !strings.Contains(got[0].Cause.Error(), archived+" is archived") {
			t.Errorf("rejected %v, want %s once", got, archived)
		}
	}
}
