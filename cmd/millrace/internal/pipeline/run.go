// SPDX-License-Identifier: Apache-2.0

package pipeline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/app/monitor"
	"github.com/millrace/millrace/internal/app/statusline"
	"github.com/millrace/millrace/internal/kafka/gaps"
)

// run runs the pipeline until it finishes or ctx ends. With --show-offsets or --reset-offsets, it only shows or resets
// the offsets.
func (p *pipeline) run(ctx context.Context, s *session) (err error) {
	terminal, bar := statusline.IsTerminal(s.notes), &progress{w: s.notes, line: statusline.New(s.notes)}
	s.notes = bar
	log := s.logger()
	cfg := connect.Config{Plugins: p.with(topicSource{p, s.flags, s.untilEnd}), Connectors: p.connectors(), Logger: log}
	registry := monitor.NewRegistry()
	server, err := monitor.Listen(s.metrics, registry, log)
	if err != nil {
		return fmt.Errorf("--metrics: %w", err)
	}
	defer func() { err = errors.Join(err, server.Close()) }()
	if s.bundled(p) {
		b, failed := openBroker(ctx, filepath.Join(s.data, "pipelines", p.name), log)
		if failed != nil {
			return failed
		}
		defer func() { err = errors.Join(err, b.Close()) }()
		cfg.Brokers, cfg.ClientOptions = b.Bootstrap(), []kgo.Opt{kgo.Dialer(b.Dial)}
	} else if cfg.ClientOptions, err = p.clusterOptions(ctx, s, log); err != nil {
		return err
	}
	if s.showOffsets {
		return p.showOffsets(ctx, s, cfg)
	} else if s.reset != "" {
		return p.resetOffsets(ctx, s, cfg)
	}
	cfg.Metrics = registry
	w, err := connect.Start(ctx, cfg)
	if err != nil {
		return err
	}
	if server != nil {
		server.Serve(monitor.Checks{Healthy: w.Err, Ready: w.Ready})
	}
	watcher := &watcher{w: w, log: log, ends: !p.source.isTopic() || s.untilEnd, began: time.Now(), restarts: map[string]int64{}}
	if !p.source.isTopic() {
		watcher.unused = "topic " + p.firstTopic() + " does not exist"
	}
	stopProgress := func() {}
	if terminal {
		stopProgress = bar.follow(ctx, p, w.Statuses)
	}
	done, err := watcher.wait(ctx)
	stopProgress()
	if closed := w.Close(); closed != nil {
		return closed
	}
	switch {
	case err == nil:
		return s.flags.Print(s.out, done, func(w io.Writer) error { return done.print(w, p) })
	case ctx.Err() != nil && !p.isFinite(s):
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("interrupted: run the same command again to resume: %w", ctx.Err())
	}
	return err
}

// isFinite reports whether the pipeline is known to end by itself. If a signal stops such a pipeline, the run counts as
// unfinished.
func (p *pipeline) isFinite(s *session) bool {
	text, exists := p.source.option("follow")
	follows, _ := strconv.ParseBool(text) // check has rejected invalid values
	return s.untilEnd || exists && !follows
}

func openBroker(ctx context.Context, dir string, log *slog.Logger) (*broker.Broker, error) {
	b, err := broker.Open(ctx, broker.Config{Dir: dir, Logger: log})
	if errors.Is(err, broker.ErrLocked) {
		return nil, fmt.Errorf("the pipeline is running already in %s: %w", dir, err)
	} else if err != nil {
		return nil, fmt.Errorf("start the bundled broker: %w", err)
	}
	return b, nil
}

// clusterOptions checks that the cluster is reachable, and returns its client options. A worker would wait forever for
// an unreachable cluster.
func (p *pipeline) clusterOptions(ctx context.Context, s *session, log *slog.Logger) ([]kgo.Opt, error) {
	if err := s.flags.Admin(ctx, func(ctx context.Context, admin *kadm.Client, _ *kgo.Client) error {
		names := list(p.readerConfig()["topics"])
		if !p.source.isTopic() || len(names) == 0 || s.untilEnd {
			return nil
		}
		topics, err := admin.ListTopics(ctx)
		for _, name := range names {
			if err == nil && !topics.Has(name) {
				log.Warn("waiting for a topic that does not exist", "topic", name)
			}
		}
		return err
	}); err != nil {
		return nil, err
	}
	return s.flags.Options()
}

// A summary counts the records of this run.
type summary struct {
	Sent     int64 `json:"sent"`    // into topics
	Written  int64 `json:"written"` // by a sink connector
	Rejected int64 `json:"rejected"`
}

func (s summary) print(w io.Writer, p *pipeline) error {
	_, err := fmt.Fprintln(w, s.line(p))
	return err
}

// progress returns the status line of a running pipeline. With two connectors it shows the counts of both.
func (s summary) progress(p *pipeline) string {
	if p.source.isTopic() || p.sink.isTopic() {
		return s.line(p)
	}
	return fmt.Sprint("read ", s.Sent, ", ", s.line(p))
}

func (s summary) line(p *pipeline) string {
	line := "wrote " + cli.Count(s.Written, "record")
	if p.sink.isTopic() {
		line = "sent " + cli.Count(s.Sent, "record")
	}
	if s.Rejected > 0 {
		line += fmt.Sprint(", rejected ", s.Rejected)
	}
	return line
}

// A watcher decides when a run is over.
type watcher struct {
	w        *connect.Worker
	log      *slog.Logger
	ends     bool   // the run ends when the sources are exhausted and the sinks have caught up
	unused   string // Worker.Drain fails with this suffix if the source sent no record, which is no failure
	began    time.Time
	restarts map[string]int64 // restart count that was last logged, by task
}

// deadLetters is the option that names the dead-letter topic. The error for a bad record recommends this option, so the
// watcher recognizes such errors by it.
const deadLetters = "errors.deadletterqueue.topic.name"

// settleTime is the time from the start of the run in which a task's failure counts as a configuration mistake and ends
// the run. It does not apply once the task has handled a record.
const settleTime = 2 * time.Minute

func (r *watcher) wait(ctx context.Context) (summary, error) {
	for drained := false; ; {
		all, err := r.w.Statuses(ctx)
		if err == nil && drained {
			return sum(all), nil
		}
		if err := r.fatal(all); err != nil {
			return summary{}, err
		}
		if err == nil && r.ends && exhausted(all) {
			err = r.w.Drain(ctx)
			if drained = err == nil || r.unused != "" && strings.HasSuffix(err.Error(), r.unused); drained {
				continue
			}
			if now, unknown := r.w.Statuses(ctx); unknown == nil && !anyRestarted(now) && ctx.Err() == nil {
				return summary{}, err // not caused by a task's failure
			}
		}
		select {
		case <-ctx.Done():
			return summary{}, ctx.Err()
		case <-r.w.Done():
			return summary{}, r.w.Err()
		case <-time.After(min(20*time.Millisecond+time.Since(r.began)/50, time.Second)):
		}
	}
}

// fatal returns a task failure that no retry can fix: the task has never worked, it failed at a bad record, or its
// input was deleted before it was read. fatal logs all other failures.
func (r *watcher) fatal(all []connect.Status) error {
	for _, s := range all {
		for _, t := range s.Tasks {
			id := fmt.Sprint(s.Name, "/", t.ID)
			if t.State != connect.Failed || r.restarts[id] == t.Restarts {
				continue
			}
			worked := t.Records+t.Rejected > 0 || time.Since(r.began) > settleTime
			if !worked || strings.Contains(t.Trace, deadLetters) || strings.Contains(t.Trace, gaps.GoOn) {
				return errors.New(t.Trace)
			}
			r.restarts[id] = t.Restarts
			r.log.Error("a task has failed and is tried again", "connector", s.Name, "task", t.ID, "err", t.Trace)
		}
	}
	return nil
}

func exhausted(all []connect.Status) bool {
	for _, s := range all {
		for _, t := range s.Tasks {
			if t.State == connect.Failed || s.Kind == connect.KindSource && !t.Finished {
				return false
			}
		}
	}
	return true
}

func anyRestarted(all []connect.Status) bool {
	for _, s := range all {
		for _, t := range s.Tasks {
			if t.Restarts > 0 {
				return true
			}
		}
	}
	return false
}

func sum(all []connect.Status) (total summary) {
	for _, s := range all {
		for _, t := range s.Tasks {
			if total.Rejected += t.Rejected; s.Kind == connect.KindSource {
				total.Sent += t.Records
			} else {
				total.Written += t.Records
			}
		}
	}
	return total
}

// quietFailures is a log handler that drops the worker's message that a task will be restarted. The watcher decides
// whether the run continues, and logs its own message.
type quietFailures struct{ slog.Handler }

func (h quietFailures) Handle(ctx context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "the task has failed") {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h quietFailures) WithAttrs(attrs []slog.Attr) slog.Handler {
	return quietFailures{h.Handler.WithAttrs(attrs)}
}
