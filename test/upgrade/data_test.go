// SPDX-License-Identifier: Apache-2.0

package upgrade

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/plan"
	secondjob "github.com/millrace/millrace/internal/released/testdata/30fd65b2/job"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/state"
	"github.com/millrace/millrace/state/pebble"
	"github.com/millrace/millrace/state/rocksdb"
	"github.com/millrace/millrace/test/upgrade/testdata/94ee7f8/job"
)

const (
	release       = "testdata/94ee7f8"
	secondRelease = "testdata/30fd65b2"
	// patience bounds what takes seconds on an idle machine.
	patience = testkit.Patience
	// ages is longer than the data of a release will be tested.
	ages = 50 * 365 * 24 * time.Hour
)

// A jobRun is the program of a release, run by today's code.
type jobRun interface {
	Start(ctx context.Context, stores state.Backend, log *slog.Logger) error
	Send(ctx context.Context, part int) error
}

// jobs has the program of each release, by its directory.
var jobs = map[string]struct {
	on       func(*job.Run) jobRun
	lastPart int
}{
	release:       {func(r *job.Run) jobRun { return r }, job.Parts - 1},
	secondRelease: {func(r *job.Run) jobRun { return &secondjob.Run{Run: r} }, secondjob.Parts - 1},
}

// A resumption says with which stores a killed program goes on.
type resumption struct {
	data   string
	stores func(dir string) state.Backend
	kept   bool // the stores are there
}

// TestWorkGoesOnWhereTheReleaseWasKilled opens data directories of each release, whose
// program was killed in the middle of its input: today's code takes the rest, and the
// results of both are those of one undisturbed run.
func TestWorkGoesOnWhereTheReleaseWasKilled(t *testing.T) {
	for from := range jobs {
		for name, tt := range map[string]resumption{
			"stores in Pebble":       {"pebble", func(dir string) state.Backend { return pebble.At(dir) }, true},
			"stores in RocksDB":      {"rocksdb", func(dir string) state.Backend { return rocksdb.At(dir) }, true},
			"changelogs alone":       {"pebble", func(string) state.Backend { return state.Memory() }, false},
			"from RocksDB to Pebble": {"rocksdb", func(dir string) state.Backend { return pebble.At(dir) }, false},
		} {
			t.Run(filepath.Base(from)+"/"+name, func(t *testing.T) {
				if tt.data == "rocksdb" && tt.kept && !rocksdb.Built {
					t.Skip("built without RocksDB")
				}
				t.Parallel()
				tt.goesOn(t, from)
			})
		}
	}
}

func (tt resumption) goesOn(t *testing.T, from string) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	dir := unpack(t, from, tt.data)
	if !tt.kept {
		if err := os.RemoveAll(filepath.Join(dir, "state")); err != nil {
			t.Fatal(err)
		}
	}
	stores := tt.stores(filepath.Join(dir, "state"))
	t.Cleanup(func() { stores.Close() }) // after the program
	r := open(t, dir)
	r.keepTombstones(ctx)
	changes := r.changes(ctx)
	program := jobs[from].on(r.Run)
	if err := program.Start(ctx, stores, r.log); err != nil {
		t.Fatal(err)
	}
	if err := program.Send(ctx, jobs[from].lastPart); err != nil {
		t.Fatal(err)
	}
	var restored int64
	for _, task := range r.App.Progress().Tasks {
		restored += task.ToRestore
	}
	if whole := restored >= changes; whole == tt.kept {
		t.Errorf("%d of %d changes of the changelogs were restored", restored, changes)
	}
	got, err := (&secondjob.Run{Run: r.Run}).Lines(ctx) // the first release's reader knows no transactions
	if err != nil {
		t.Fatal(err)
	}
	want, err := os.ReadFile(filepath.Join(from, "results.txt"))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(strings.Split(strings.TrimSpace(string(want)), "\n"), got); diff != "" {
		t.Errorf("results differ from those of an undisturbed run of the release (-want +got):\n%s", diff)
	}
}

// A run is the release's program by today's code. Its log has no warnings.
type run struct {
	*job.Run
	t   *testing.T
	log *slog.Logger
}

// open opens the broker of a data directory until the test ends.
func open(t *testing.T, dir string) *run {
	t.Helper()
	log := slog.New(slog.NewTextHandler(noWarnings{t}, &slog.HandlerOptions{Level: slog.LevelWarn}))
	b, err := broker.Open(t.Context(), broker.Config{
		Dir: filepath.Join(dir, "broker"), OffsetsPartitions: 2, Logger: log, OffsetsRetention: ages, ProducerExpiry: ages,
		TransactionalIDExpiration: ages,
	})
	if err != nil {
		t.Fatal(err)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Bootstrap()...), kgo.Dialer(b.Dial), kgo.MetadataMinAge(20*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	r := &run{&job.Run{Broker: b, Client: client, Admin: kadm.NewClient(client)}, t, log}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		if err := r.Close(ctx); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return r
}

// keepTombstones has the logs that stores are rebuilt from keep them for ages: of a store
// that is older than they are, nobody knows what it has missed.
func (r *run) keepTombstones(ctx context.Context) {
	r.t.Helper()
	topics, err := r.Admin.ListTopics(ctx)
	if err != nil {
		r.t.Fatal(err)
	}
	logs := []string{job.Names.Name()} // the global table of each release
	for _, name := range topics.Names() {
		if strings.HasSuffix(name, "-changelog") {
			logs = append(logs, name)
		}
	}
	kept := kadm.AlterConfig{Op: kadm.SetConfig, Name: "delete.retention.ms", Value: kadm.StringPtr(fmt.Sprint(ages.Milliseconds()))}
	answers, err := r.Admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{kept}, logs...)
	for _, a := range answers {
		err = errors.Join(err, a.Err)
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

// noWarnings fails a test at each line of a log.
type noWarnings struct{ t *testing.T }

func (w noWarnings) Write(line []byte) (int, error) {
	w.t.Errorf("a warning: %s", line)
	return len(line), nil
}

// changes is how many offsets the changelogs of stores have.
func (r *run) changes(ctx context.Context) int64 {
	r.t.Helper()
	ends, err := r.Admin.ListEndOffsets(ctx)
	if err != nil {
		r.t.Fatal(err)
	}
	var changes int64
	ends.Each(func(end kadm.ListedOffset) {
		if strings.HasSuffix(end.Topic, "-changelog") && end.Topic != plan.LayoutTopic(secondjob.App) {
			changes += end.Offset
		}
	})
	return changes
}

// unpack gives an archive of a release as a directory, to be worked in.
func unpack(t *testing.T, from, name string) string {
	t.Helper()
	dir := t.TempDir()
	packed, err := os.Open(filepath.Join(from, name+".tar.zst"))
	if err != nil {
		t.Fatal(err)
	}
	defer packed.Close()
	plain, err := zstd.NewReader(packed)
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	for files := tar.NewReader(plain); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		if err == nil {
			err = unpackFile(filepath.Join(dir, h.Name), h.FileInfo().Mode(), files)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func unpackFile(path string, mode fs.FileMode, from io.Reader) error {
	if mode.IsDir() {
		return os.MkdirAll(path, 0o755)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_EXCL, mode.Perm())
	if err != nil {
		return err
	}
	_, err = io.Copy(f, from)
	return errors.Join(err, f.Close())
}
