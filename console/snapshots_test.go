// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
)

type begun struct {
	Snapshot string
	Tasks    []string
	Here     []string
	end      func()
}

// beginSnapshot begins one, which lasts until its end is called.
func beginSnapshot(t *testing.T, at string) (b begun) {
	t.Helper()
	var resp *http.Response
	for deadline := time.Now().Add(testkit.Patience); resp == nil; {
		r, err := http.Get(at) //nolint:noctx // of this test's own server
		switch {
		case err != nil || time.Now().After(deadline):
			t.Fatalf("no snapshot begins: %v", err)
		case r.StatusCode == http.StatusServiceUnavailable: // it starts
			_ = r.Body.Close()
			<-time.After(20 * time.Millisecond)
		default:
			resp = r
		}
	}
	b.end = func() { _ = resp.Body.Close() }
	t.Cleanup(b.end)
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() {
		if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
			if err := json.Unmarshal([]byte(data), &b); err != nil {
				t.Fatal(err)
			}
			return b
		}
	}
	t.Fatalf("%s: no event, %v", resp.Status, lines.Err())
	return b
}

func answerOf(t *testing.T, at string) (int, string) {
	t.Helper()
	resp, err := http.Get(at) //nolint:noctx // of this test's own server
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// Two snapshots at once have files of their own, which can be read until their readers are gone. Nothing else can be read.
func TestSnapshotsLastAsLongAsTheirReaders(t *testing.T) {
	data := t.TempDir()
	left := filepath.Join(data, "state", "asked~left")
	if err := os.MkdirAll(left, 0o755); err != nil {
		t.Fatal(err)
	}
	top := processor.NewTopology("asked")
	kstream.From(top, visits).GroupByKey().Count("counts")
	i, err := millrace.Start(context.Background(), top, millrace.Config{ // which is closed in order
		HTTP: "127.0.0.1:0", Partitions: 1, Data: data, Engine: processor.Config{Logger: slog.New(slog.DiscardHandler)},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer closeInstance(t, i)
	at := i.ConsoleURL() + "api/instance/snapshot"
	checkpoints := func() []string {
		names, err := filepath.Glob(filepath.Join(data, "state", "*~*"))
		if err != nil {
			t.Fatal(err)
		}
		return names
	}
	until := func(what string, done func() bool) {
		t.Helper()
		for deadline := time.Now().Add(testkit.Patience); !done(); {
			if time.Now().After(deadline) {
				t.Fatalf("%s: %v", what, checkpoints())
			}
			<-time.After(20 * time.Millisecond)
		}
	}
	if n := checkpoints(); len(n) > 0 { // they go before Start returns
		t.Errorf("what a killed process has left is there after the start: %v", n)
	}
	one, two := beginSnapshot(t, at), beginSnapshot(t, at)
	until("the task does not run", func() bool {
		status, text := answerOf(t, at+"/"+one.Snapshot+"/tasks/visits-0")
		if status != http.StatusOK && status != http.StatusServiceUnavailable {
			t.Fatalf("%d %s", status, text)
		}
		return status == http.StatusOK
	})
	status, text := answerOf(t, at+"/"+two.Snapshot+"/tasks/visits-0")
	var listed struct {
		Folder string
		Files  []struct {
			Name string
			Size int64
		}
	}
	if err := json.Unmarshal([]byte(text), &listed); err != nil || status != http.StatusOK || !strings.HasSuffix(listed.Folder, "/asked/visits-0") {
		t.Fatalf("%d %s, %v", status, text, err)
	}
	for _, f := range listed.Files {
		if status, text := answerOf(t, at+"/"+two.Snapshot+"/files/"+f.Name); status != http.StatusOK || int64(len(text)) != f.Size {
			t.Errorf("%s: %d with %d bytes, want %d", f.Name, status, len(text), f.Size)
		}
	}
	for _, bad := range []string{
		"/files/..%2FLOCK", "/files/..%2F..%2Fbroker", "/files/%2Fetc%2Fpasswd", "/files/nothing", "/files/.", "/tasks/visits-7", "/tasks/..%2F..",
	} {
		if status, text := answerOf(t, at+"/"+two.Snapshot+bad); status != http.StatusNotFound {
			t.Errorf("%s: %d %s, want 404", bad, status, text)
		}
	}
	if n := len(checkpoints()); n != 2 {
		t.Errorf("%d checkpoints are open, want 2", n)
	}
	one.end()
	until("the first reader is gone, its files are not", func() bool { return len(checkpoints()) == 1 })
	if status, _ := answerOf(t, at+"/"+one.Snapshot+"/files/"+listed.Files[0].Name); status != http.StatusNotFound {
		t.Errorf("a snapshot that has ended answers %d", status)
	}
	if err := i.Close(context.Background()); err != nil {
		t.Error(err)
	}
	if n := checkpoints(); len(n) > 0 {
		t.Errorf("the application has ended, and %v are there", n)
	}
}

// Stores in memory have no files, and the answer says so.
func TestStoresInMemoryHaveNoSnapshot(t *testing.T) {
	a := start(t, "")
	if status, text := answerOf(t, a.ConsoleURL()+"api/instance/snapshot"); status != http.StatusConflict || !strings.Contains(text, "in memory") {
		t.Errorf("%d %s", status, text)
	}
}

// Without the token nobody gets the files of an application that has one.
func TestSnapshotsNeedTheToken(t *testing.T) {
	a := start(t, "secret")
	if status, text := answerOf(t, a.ConsoleURL()+"api/instance/snapshot"); status != http.StatusUnauthorized {
		t.Errorf("%d %s", status, text)
	}
}
