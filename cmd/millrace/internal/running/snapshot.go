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
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/history/savepoint"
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
	s := &snapshot{c: c, done: map[string]copied{}, failed: map[string]error{}}
	cmd := &cobra.Command{
		Use: "snapshot APPLICATION DIR", Short: "Copy an application's state to a directory, as a savepoint and as store files",
		Long: `Copy the state of an application to a directory. Later runs with the same directory fetch only
what is new, and replace the earlier snapshot. An interrupted command leaves that one intact.

The savepoint has the stores, repartition topics and offsets of one moment, to which "millrace app
restore" returns. It is read from the cluster. A running application pauses briefly, and goes on
by itself if the command dies. The command contacts all instances, at the addresses that "millrace
app status" shows. A stopped application needs only --brokers.

The store files of a running application speed up a start on a new machine. Start the program
with a copy of the directory as --data, and with the same --brokers. It then reads only newer
records from its changelogs. If a task cannot be copied, the command names it, keeps its earlier
copy, and exits with code 1. The files are ignored once they are older than the changelogs'
delete.retention.ms (one day).`,
		Example: `  millrace app snapshot shop /backup/shop --brokers kafka:9092
  cp -r /backup/shop/. /var/lib/shop && shop --brokers kafka:9092 --data /var/lib/shop`,
		Args: cli.Args(cobra.ExactArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if s.maxPause < time.Millisecond || s.maxPause > engine.MaxHold {
				return cli.Usagef("--max-pause %s: must be from 1ms to %s", s.maxPause, engine.MaxHold)
			}
			s.app, s.progress, s.brokersGiven = args[0], statusline.New(cmd.ErrOrStderr()), cli.BrokersGiven(cmd)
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
	p := cmd.Flags()
	p.DurationVar(&s.maxPause, "max-pause", 10*time.Second, "the longest pause of a running application, after which the savepoint fails")
	p.BoolVar(&s.filesOnly, "files-only", false, "copy only the store files: take no savepoint, and do not pause the application")
	p.BoolVar(&s.force, "force", false, "confirm that the application is stopped, although the sessions of its members have not timed out yet")
	return cmd
}

// A snapshot is one run of "app snapshot", which copies the state of an application to a directory.
type snapshot struct {
	c        *Client
	app      string
	client   *http.Client
	dir      *snapshotDir
	progress *statusline.Line

	maxPause                       time.Duration
	filesOnly, force, brokersGiven bool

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
	// Savepoint is nil if none was taken. NoSavepoint then says why, unless the command fails or has --files-only.
	Savepoint   *savepointReport `json:"savepoint"`
	NoSavepoint string           `json:"noSavepoint,omitzero"`
}

func (r *snapshotReport) write(w io.Writer) error {
	var lines []string
	if len(r.Tasks) > 0 {
		lines = append(lines, r.files())
	}
	if r.Savepoint != nil {
		lines = append(lines, r.Savepoint.String())
	}
	if r.NoSavepoint != "" {
		lines = append(lines, "no savepoint was taken: "+cli.Clean(r.NoSavepoint))
	}
	_, err := fmt.Fprintln(w, strings.Join(lines, "\n"))
	return err
}

func (r *snapshotReport) files() string {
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
	return fmt.Sprintf("%s of %s in %s: %s with %s, of which %s with %s were fetched", tasks, r.Application, r.Folder,
		cli.Count(sum.Files, "file"), cli.Bytes(float64(sum.Bytes)), cli.Count(sum.FetchedFiles, "file"), cli.Bytes(float64(sum.FetchedBytes)))
}

// run copies the store files, and then takes the savepoint. A nil report means that nothing was copied.
func (s *snapshot) run(ctx context.Context, dir string) (report *snapshotReport, err error) {
	if s.dir, err = openSnapshotDir(dir, s.app); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.dir.close()) }()
	if s.client, err = s.c.client(false); err != nil {
		return nil, err
	}
	defer s.client.CloseIdleConnections()
	var unanswered error // set if the application may be stopped
	if _, _, err := s.overview(ctx); errors.Is(err, cli.ErrUnreachable) || errors.Is(err, errOtherApplication) {
		unanswered = err
	}
	report = &snapshotReport{Application: s.app, Folder: dir, Tasks: []copied{}, Missing: []string{}}
	if unanswered == nil || s.filesOnly {
		files, err := s.copyFiles(ctx, report)
		p, _ := errors.AsType[*problem](err)
		none := errors.Is(err, errNoStores) || p != nil && p.Type == "urn:millrace:no-files"
		if s.filesOnly || err != nil && !none {
			return files, err
		}
	}
	return s.addSavepoint(ctx, report, unanswered)
}

// addSavepoint takes the savepoint. A user who has named no brokers may want only the files, so it is no failure then
// if the default brokers are not the application's.
func (s *snapshot) addSavepoint(ctx context.Context, report *snapshotReport, unanswered error) (_ *snapshotReport, err error) {
	report.Savepoint, err = s.savepoint(ctx, unanswered)
	elsewhere := errors.Is(err, errNoCluster) || errors.Is(err, errOtherCluster) || errors.Is(err, savepoint.ErrNoLayout)
	switch {
	case err == nil:
	case len(report.Tasks) == 0 && elsewhere:
		return nil, errors.Join(unanswered, err)
	case len(report.Tasks) == 0:
		return nil, err
	case errors.Is(err, savepoint.ErrOlderRelease):
		report.NoSavepoint = err.Error()
	case elsewhere && !s.brokersGiven:
		report.NoSavepoint = fmt.Sprintf("it needs the application's --brokers (%v)", err)
	default:
		return report, fmt.Errorf("no savepoint was taken: %w", err)
	}
	return report, nil
}

// copyFiles copies the store files of all tasks, and adds them to the report. It returns nil if nothing was copied.
func (s *snapshot) copyFiles(ctx context.Context, report *snapshotReport) (*snapshotReport, error) {
	if err := s.copyAll(ctx); err != nil {
		return nil, err
	}
	report.Missing = s.missing()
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

var (
	errOtherApplication = errors.New("choose another instance with --http")
	errNoStores         = errors.New("has no stores: there is nothing to copy")
)

// overview returns the application's instances, and the one that the flags name.
func (s *snapshot) overview(ctx context.Context) (o Overview, own Instance, err error) {
	if err = s.c.Get(ctx, "/api/app", &o); err == nil {
		err = s.c.Get(ctx, "/api/instance", &own)
	}
	if err == nil && own.Application != s.app {
		err = fmt.Errorf("application %q answers at %s, not %q: %w", own.Application, s.c.addr, s.app, errOtherApplication)
	}
	return o, own, err
}

// urlOf returns the base URL of the instance i. The address in the flags, which leads to the instance own, may differ
// from the one that it advertises.
func (s *snapshot) urlOf(i, own Instance) string {
	if i.Address == own.Address {
		return s.c.base()
	}
	scheme, _, _ := strings.Cut(s.c.base(), "://")
	return scheme + "://" + i.Address
}

// round contacts each instance once.
func (s *snapshot) round(ctx context.Context) error {
	o, own, err := s.overview(ctx)
	if silent, ok := errors.AsType[*unreachableError](err); ok && len(s.done) > 0 { // the instance has stopped since the last round
		s.last = Overview{Silent: []Silent{{Address: s.c.addr, Error: silent.err.Error()}}}
		return nil
	}
	if err != nil {
		return err
	}
	s.last = o
	for _, i := range o.Instances {
		err := s.instance(ctx, s.urlOf(i, own))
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
		return fmt.Errorf("application %s %w", s.app, errNoStores)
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
