// SPDX-License-Identifier: Apache-2.0

package running

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/history/savepoint"
)

const holdPath = "/api/instance/hold"

// A savepointReport describes the savepoint of a snapshot.
type savepointReport struct {
	Time   time.Time `json:"time"`
	Topics int       `json:"topics"`
	Bytes  int64     `json:"bytes"`
	// PausedMs is how long the application stood still. It is 0 if the application was stopped.
	PausedMs int64 `json:"pausedMs"`
}

func (r *savepointReport) String() string {
	text := fmt.Sprintf("savepoint of %s: %s with %s", r.Time.Format(time.RFC3339), cli.Count(r.Topics, "topic"), cli.Bytes(float64(r.Bytes)))
	if r.PausedMs > 0 {
		text += fmt.Sprintf("; processing paused for %d ms", r.PausedMs)
	}
	return text
}

// These errors mean that --brokers does not name the application's cluster.
var (
	errNoCluster    = errors.New("connect to the cluster")
	errOtherCluster = errors.New("the application runs on another cluster")
)

// A cut takes the savepoint of a snapshot.
type cut struct {
	*snapshot
	cluster *topicadmin.Cluster
	paused  time.Duration
}

// savepoint takes the savepoint. unanswered is the reason why no instance has responded, or nil if one has.
func (s *snapshot) savepoint(ctx context.Context, unanswered error) (*savepointReport, error) {
	c := &cut{snapshot: s}
	o := savepoint.Options{Pause: c.holdAll, Patience: s.c.flags.Timeout, Progress: func(n int64) { s.progress.Show("savepoint: %d records", n) }}
	if unanswered != nil {
		o.Pause = func(ctx context.Context, cut func(context.Context) error) error {
			stopped := func(ctx context.Context) error { return c.checkStopped(ctx, unanswered) }
			return topicadmin.Steps(ctx, stopped, cut, stopped)
		}
	}
	var saved *savepoint.Savepoint
	if err := s.c.flags.WithLink(ctx, s.app, func(ctx context.Context, link cli.Link) (err error) {
		if c.cluster, err = topicadmin.Connect(link.Config, func(string) {}); err != nil {
			return err
		}
		defer c.cluster.Close()
		if err := c.checkStopped(ctx, unanswered); err != nil {
			return err
		}
		saved, err = savepoint.Take(ctx, c.cluster, s.dir.dir, o)
		return err
	}); err != nil && c.cluster == nil {
		return nil, fmt.Errorf("%w: %w", errNoCluster, err)
	} else if err != nil {
		return nil, err
	}
	r := &savepointReport{Time: saved.Time, Topics: len(saved.Topics), PausedMs: c.paused.Milliseconds()}
	for _, f := range saved.Files() {
		r.Bytes += f.Size
	}
	return r, nil
}

// checkStopped fails if no instance has responded although the group has members.
func (c *cut) checkStopped(ctx context.Context, unanswered error) error {
	if unanswered == nil || c.force {
		return nil
	}
	groups, err := c.cluster.Admin.DescribeGroups(ctx, c.app)
	if err := cmp.Or(err, groups.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return fmt.Errorf("describe group %s: %w", c.app, err)
	}
	if n := len(groups[c.app].Members); n > 0 {
		return fmt.Errorf("%w. Its group has %s: if they have stopped, pass --force or wait for their session to time out", unanswered, cli.Count(n, "member"))
	}
	return nil
}

// holdAll calls fn while all instances stand still. An instance does so while its response lasts.
func (c *cut) holdAll(ctx context.Context, fn func(context.Context) error) error {
	id, err := c.cluster.Kafka.ID(ctx)
	if err != nil {
		return err
	}
	addresses, err := c.steadyInstances(ctx)
	if err != nil {
		return err
	}
	began := time.Now()
	defer func() { c.paused += time.Since(began) }()
	var responses sync.WaitGroup
	defer responses.Wait()
	// This timer starts before those of the instances, so it also ends first.
	ctx, stop := context.WithTimeoutCause(ctx, c.maxPause, fmt.Errorf("the application was paused for %s, which was not enough: "+
		"raise --max-pause, or take the snapshot when it has less to do", c.maxPause))
	defer stop()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	holds := make(chan engine.Held, len(addresses))
	for _, at := range addresses {
		responses.Go(func() { fail(c.hold(ctx, at, holds)) })
	}
	err = awaitHolds(ctx, holds, id)
	if err == nil {
		err = fn(ctx)
	}
	return cmp.Or(context.Cause(ctx), err)
}

// steadyInstances returns the URLs of all instances, if all tasks run.
func (c *cut) steadyInstances(ctx context.Context) (addresses []string, _ error) {
	o, own, err := c.overview(ctx)
	if err != nil {
		return nil, err
	}
	for _, i := range o.Instances {
		if i.State != engine.Running.String() {
			return nil, fmt.Errorf("%w: instance %s is %s", savepoint.ErrNotSteady, cli.Clean(i.Address), cli.Clean(i.State))
		}
		addresses = append(addresses, c.urlOf(i, own))
	}
	if len(o.Silent) > 0 || len(addresses) == 0 {
		return nil, fmt.Errorf("%w: an instance does not respond, which \"millrace app status\" shows", savepoint.ErrNotSteady)
	}
	return addresses, nil
}

// hold makes an instance stand still, and reports that to holds. It returns why the instance has gone on.
func (c *cut) hold(ctx context.Context, at string, holds chan<- engine.Held) error {
	body, err := bodyOf(c.c.sendAs(ctx, c.client, http.MethodPost, at, holdPath+"?for="+c.maxPause.String(), nil))
	if p, ok := errors.AsType[*problem](err); ok && p.Type == "urn:millrace:only-get" {
		return fmt.Errorf("the instance at %s %w", at, savepoint.ErrOlderRelease)
	} else if ok && !p.Retryable {
		return fmt.Errorf("instance %s: %w", at, err)
	}
	if err == nil {
		defer body.Close()
		var held engine.Held
		if err = firstEvent(bufio.NewReader(body), &held); err == nil {
			holds <- held
			_, err = io.Copy(io.Discard, body)
		}
	}
	return fmt.Errorf("%w: instance %s: %s", savepoint.ErrNotSteady, at, cmp.Or(err, errors.New("it has gone on")).Error())
}

// awaitHolds waits until as many instances stand still as holds has room for, and checks that they have all tasks.
func awaitHolds(ctx context.Context, holds chan engine.Held, cluster string) error {
	tasks, want := map[string]bool{}, 0
	for range cap(holds) {
		select {
		case h := <-holds:
			if h.Cluster != cluster {
				return fmt.Errorf("%w (%q) than the brokers (%q)", errOtherCluster, h.Cluster, cluster)
			}
			want = max(want, h.Tasks)
			for _, task := range h.Here {
				tasks[task] = true
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	if len(tasks) != want {
		return fmt.Errorf("%w: only %d of its %d tasks run", savepoint.ErrNotSteady, len(tasks), want)
	}
	return nil
}
