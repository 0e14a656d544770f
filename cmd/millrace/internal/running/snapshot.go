// SPDX-License-Identifier: Apache-2.0

package running

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/app/statusline"
	"github.com/millrace/millrace/internal/sys/backoff"
)

const (
	snapshotPath = "/api/instance/snapshot"
	// roundEvery is the pause between two rounds. Each round asks all instances for the tasks that are still missing.
	roundEvery = 300 * time.Millisecond
	// unreachableWait is how long to wait for the tasks of an unreachable instance to move to other instances.
	unreachableWait = 5 * time.Second
)

func newSnapshot(c *Client) *cobra.Command {
	cmd := &cobra.Command{
		Use: "snapshot APPLICATION DIR", Short: "Copy the state of a running application to a directory, incrementally",
		Long: `Copy the committed state of a running application to a directory. Later runs with the same
directory fetch only new files. The command contacts all instances, at the addresses that
"millrace app status" shows.

To restore, start the program with a copy of the directory as --data, and with the same
--brokers. It then reads only newer records from its changelogs. The directory is consistent
at all times: an interrupted command leaves the previous snapshot intact. If a task cannot be
copied, the command names it, keeps its earlier copy, and exits with code 1.

Take snapshots more often than the changelogs discard tombstones (delete.retention.ms, one day).
With an older snapshot, the state is rebuilt from scratch.`,
		Example: `  millrace app snapshot shop /backup/shop
  cp -r /backup/shop/. /var/lib/shop && shop --brokers kafka:9092 --data /var/lib/shop`,
		Args: cli.Args(cobra.ExactArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			s := &snapshot{
				c: c, app: args[0], done: map[string]copied{}, failed: map[string]error{},
				progress: statusline.New(cmd.ErrOrStderr()),
			}
			report, err := s.run(cmd.Context(), args[1])
			s.progress.Clear()
			if report == nil {
				return err
			}
			return errors.Join(c.flags.Print(cmd.OutOrStdout(), report, report.write), err)
		},
		ValidArgsFunction: func(_ *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
			if len(args) == 1 {
				return nil, cobra.ShellCompDirectiveFilterDirs
			}
			return nil, cobra.ShellCompDirectiveNoFileComp
		},
	}
	return cmd
}

// A snapshot is one run of "app snapshot", which copies the state stores of a running application to a directory.
type snapshot struct {
	c        *Client
	app      string
	client   *http.Client
	dir      *snapshotDir
	progress *statusline.Line

	all       []string          // the tasks that have stores
	done      map[string]copied // by task
	failed    map[string]error  // the last error, by task
	permanent bool              // a failure occurred that no retry can fix
	busy      error             // why no instance has begun a snapshot yet
	last      Overview
}

// A snapshotReport is the output of "app snapshot --json".
type snapshotReport struct {
	Application string   `json:"application"`
	Folder      string   `json:"folder"`
	Tasks       []copied `json:"tasks"`
	Missing     []string `json:"missing"`
}

func (r *snapshotReport) write(w io.Writer) error {
	var sum copied
	for _, t := range r.Tasks {
		sum.Files += t.Files
		sum.Bytes += t.Bytes
		sum.FetchedFiles += t.FetchedFiles
		sum.FetchedBytes += t.FetchedBytes
	}
	tasks := cli.Count(len(r.Tasks), "task")
	if len(r.Missing) > 0 {
		tasks = fmt.Sprintf("%d of %s", len(r.Tasks), cli.Count(len(r.Tasks)+len(r.Missing), "task"))
	}
	_, err := fmt.Fprintf(w, "%s of %s in %s: %s with %s, of which %s with %s were fetched\n", tasks, r.Application, r.Folder,
		cli.Count(sum.Files, "file"), cli.Bytes(float64(sum.Bytes)), cli.Count(sum.FetchedFiles, "file"), cli.Bytes(float64(sum.FetchedBytes)))
	return err
}

// run copies all tasks. A nil report means that nothing was copied.
func (s *snapshot) run(ctx context.Context, dir string) (report *snapshotReport, err error) {
	if s.dir, err = openSnapshotDir(dir, s.app); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.dir.close()) }()
	if s.client, err = s.c.client(false); err != nil {
		return nil, err
	}
	defer s.client.CloseIdleConnections()
	if err := s.copyAll(ctx); err != nil {
		return nil, err
	}
	report = &snapshotReport{Application: s.app, Folder: dir, Tasks: []copied{}, Missing: s.missing()}
	var failures cli.Failures
	for _, task := range report.Missing {
		failures.Add("task "+cli.Clean(task), s.why(task))
	}
	if len(s.done) == 0 {
		return nil, errors.Join(s.busy, failures.Err())
	}
	if err := s.dir.finish(report.Missing); err != nil {
		return nil, err
	}
	for _, task := range s.all {
		if t, ok := s.done[task]; ok {
			report.Tasks = append(report.Tasks, t)
		}
	}
	return report, failures.Err()
}

// missing returns the tasks that have not been copied.
func (s *snapshot) missing() []string {
	missing := []string{}
	for _, task := range s.all {
		if _, ok := s.done[task]; !ok {
			missing = append(missing, task)
		}
	}
	return missing
}

// copyAll copies the tasks of all instances, and retries while tasks are moving or restoring. An error ends the
// command.
func (s *snapshot) copyAll(ctx context.Context) error {
	since, before := time.Now(), 0
	for {
		if err := s.round(ctx); err != nil {
			return err
		}
		if len(s.done) > before {
			since, before = time.Now(), len(s.done)
		}
		wait := s.c.flags.Timeout
		if len(s.last.Silent) > 0 {
			wait = min(wait, unreachableWait)
		}
		if len(s.all) > 0 && len(s.missing()) == 0 || s.permanent || time.Since(since) >= wait {
			return nil
		}
		s.progress.Show("%d of %d tasks; the others are moving or restoring", len(s.done), len(s.all))
		if backoff.Sleep(ctx, roundEvery) != nil {
			return ctx.Err()
		}
	}
}

// round contacts each instance once.
func (s *snapshot) round(ctx context.Context) error {
	var o Overview
	var own Instance
	err := s.c.Get(ctx, "/api/app", &o)
	if err == nil {
		err = s.c.Get(ctx, "/api/instance", &own)
	}
	if silent, ok := errors.AsType[*unreachableError](err); ok && len(s.done) > 0 { // the instance has stopped since the last round
		s.last = Overview{Silent: []Silent{{Address: s.c.addr, Error: silent.err.Error()}}}
		return nil
	}
	if err != nil {
		return err
	}
	if own.Application != s.app {
		return fmt.Errorf("application %q answers at %s, not %q: choose another instance with --http", own.Application, s.c.addr, s.app)
	}
	s.last = o
	for _, i := range o.Instances {
		at := s.c.base() // may differ from the address that the instance advertises
		if i.Address != own.Address {
			scheme, _, _ := strings.Cut(at, "://")
			at = scheme + "://" + i.Address
		}
		err := s.instance(ctx, at)
		if silent, ok := errors.AsType[*unreachableError](err); ok {
			s.last.Silent = append(s.last.Silent, Silent{Instance: i.Instance, Address: i.Address, Error: silent.err.Error()})
			continue
		}
		if p, ok := errors.AsType[*problem](err); ok && i.Address != own.Address {
			return fmt.Errorf("instance %s: %w", i.Address, p)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// errStalled means that an instance has sent nothing for --timeout.
var errStalled = errors.New("the instance has stopped sending")

// instance copies the tasks that an instance has. Any error except an [*unreachableError] ends the command.
func (s *snapshot) instance(ctx context.Context, at string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watch := time.AfterFunc(s.c.flags.Timeout, func() { cancel(errStalled) })
	defer watch.Stop()
	body, err := s.c.request(ctx, s.client, at, snapshotPath)
	if p, ok := errors.AsType[*problem](err); ok && p.Retryable {
		s.busy = err // the instance is starting, or has too many snapshots open
		return nil
	}
	if err != nil {
		return s.connectionError(ctx, at, err)
	}
	var draining sync.WaitGroup
	defer draining.Wait()
	defer cancel(nil)                   // unblocks the goroutine that drains the events
	defer func() { _ = body.Close() }() // ends the snapshot on the instance
	events := bufio.NewReader(body)
	var begin struct {
		Snapshot string   `json:"snapshot"`
		Tasks    []string `json:"tasks"`
		Here     []string `json:"here"`
	}
	if err := firstEvent(events, &begin); err != nil {
		return s.connectionError(ctx, at, err)
	}
	watch.Stop()
	s.busy = nil
	draining.Go(func() {
		_, _ = io.Copy(io.Discard, events) // only keep-alive comments follow, until the snapshot ends
		cancel(errors.New("the instance has ended the snapshot"))
	})
	if s.all = begin.Tasks; len(s.all) == 0 {
		return fmt.Errorf("application %s has no stores: there is nothing to copy", s.app)
	}
	for _, task := range begin.Here {
		if _, ok := s.done[task]; ok {
			continue
		}
		err := s.task(ctx, at+snapshotPath+"/"+url.PathEscape(begin.Snapshot), task)
		if disk, ok := errors.AsType[*diskError](err); ok {
			return disk
		}
		if s.failed[task] = err; err == nil {
			continue
		}
		if p, ok := errors.AsType[*problem](err); ok {
			// "no-such-snapshot" means that the instance has stopped meanwhile, so a retry may succeed.
			s.permanent = s.permanent || !p.Retryable && p.Type != "urn:millrace:no-such-snapshot"
			continue
		}
		return s.connectionError(ctx, at, err)
	}
	return nil
}

// connectionError wraps the error of a failed connection in an unreachableError. Interrupts and error responses are not
// wrapped.
func (s *snapshot) connectionError(ctx context.Context, at string, err error) error {
	cause := context.Cause(ctx)
	if errors.Is(cause, context.Canceled) && errors.Is(err, context.Canceled) {
		return cause
	}
	if _, ok := errors.AsType[*problem](err); ok {
		return err
	}
	if known, ok := errors.AsType[*unreachableError](err); ok {
		return known
	}
	return &unreachableError{at, cmp.Or(cause, err)}
}

// firstEvent decodes the first server-sent event.
func firstEvent(events *bufio.Reader, into any) error {
	for {
		line, err := events.ReadBytes('\n')
		if err != nil {
			return err
		}
		if data, ok := bytes.CutPrefix(line, []byte("data: ")); ok {
			return json.Unmarshal(data, into)
		}
	}
}

// task copies the files of a task from an instance. The parameter at is the URL of the instance's open snapshot.
func (s *snapshot) task(ctx context.Context, at, task string) error {
	var files taskFiles
	var text bytes.Buffer
	if err := s.fetch(ctx, at+"/tasks/"+url.PathEscape(task), &text); err != nil {
		return err
	}
	if err := json.Unmarshal(text.Bytes(), &files); err != nil {
		return err
	}
	c, err := s.dir.save(task, &files, time.Now(), func(f stateFile, w io.Writer) error {
		s.progress.Show("%d of %d tasks; %s: %s, %s", len(s.done), len(s.all), cli.Clean(task), cli.Clean(f.Name), cli.Bytes(float64(f.Size)))
		sized := &sizedWriter{w: w}
		if err := s.fetch(ctx, at+"/files/"+url.PathEscape(f.Name), sized); err != nil {
			return err
		}
		if sized.n != f.Size {
			return fmt.Errorf("%s came with %d of %d bytes", f.Name, sized.n, f.Size)
		}
		return nil
	})
	if err == nil {
		s.done[task] = c
	}
	return err
}

// A sizedWriter counts bytes.
type sizedWriter struct {
	w io.Writer
	n int64
}

func (w *sizedWriter) Write(b []byte) (int, error) {
	n, err := w.w.Write(b)
	w.n += int64(n)
	return n, err
}

// fetch downloads a URL into a writer. It gives up if no data arrives for --timeout.
func (s *snapshot) fetch(ctx context.Context, at string, to io.Writer) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watch := time.AfterFunc(s.c.flags.Timeout, func() { cancel(errStalled) })
	defer watch.Stop()
	body, err := s.c.request(ctx, s.client, at, "")
	if err == nil {
		defer body.Close()
		_, err = io.Copy(to, &watchedReader{body, watch, s.c.flags.Timeout})
	}
	if cause := context.Cause(ctx); err != nil && cause != nil {
		return cause
	}
	return err
}

// A watchedReader resets a timer after every read.
type watchedReader struct {
	r     io.Reader
	watch *time.Timer
	time  time.Duration
}

func (r *watchedReader) Read(b []byte) (int, error) {
	n, err := r.r.Read(b)
	r.watch.Reset(r.time)
	return n, err
}

// why returns the reason why a task was not copied.
func (s *snapshot) why(task string) error {
	if err := s.failed[task]; err != nil {
		return err
	}
	for _, i := range s.last.Instances {
		at := slices.IndexFunc(i.Tasks, func(t Task) bool { return fmt.Sprintf("%s-%d", t.Sub, t.Partition) == task })
		if at >= 0 && !i.Tasks[at].Running {
			return fmt.Errorf("%s on %s: try again when it runs", i.Tasks[at].state(), i.Address)
		}
	}
	if len(s.last.Silent) > 0 {
		silent := s.last.Silent[0]
		return fmt.Errorf("no reachable instance has it, and %s does not respond: %s", cli.Clean(cmp.Or(silent.Address, silent.Instance)), cli.Clean(silent.Error))
	}
	return errors.New("no instance has it ready: it is moving, or catching up after a crash")
}
