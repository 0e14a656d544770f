// SPDX-License-Identifier: Apache-2.0

package millrace

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/app/statusline"
	"github.com/millrace/millrace/internal/app/timeflag"
	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/processor"
)

// RunToEnd runs t up to an end of its input, and then shuts down gracefully. It fails if ctx ends first. The next call
// then continues from the last commit. Several instances share the work if they are called with the same end, and all of
// them return when the last task has reached it.
func RunToEnd(ctx context.Context, t *processor.Topology, cfg Config, end processor.End) (processor.Summary, error) {
	cfg.Engine.End = &end
	i, err := Start(ctx, t, cfg)
	if err != nil {
		return processor.Summary{}, err
	}
	return i.closeAtEnd(ctx)
}

func (i *Instance) closeAtEnd(ctx context.Context) (processor.Summary, error) {
	summary, err := i.App.AwaitEnd(ctx)
	bound, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeBound)
	defer cancel()
	if closing := i.Close(bound); !errors.Is(closing, err) { // otherwise both report the failure of the App, or nothing
		err = errors.Join(err, closing)
	}
	return summary, err
}

// runToEnd is [RunToEnd] with a progress bar and a printed summary.
func (s *settings) runToEnd(ctx context.Context, t *processor.Topology, cfg Config, end processor.End) error {
	began := time.Now()
	cfg.Engine.End = &end
	i, err := Start(ctx, t, cfg)
	if err != nil {
		return err
	}
	showing, stop := context.WithCancel(ctx)
	var shown sync.WaitGroup
	shown.Go(func() { showProgress(showing, instance.Of(i.App).Engine, statusline.New(os.Stderr)) })
	summary, err := i.closeAtEnd(ctx)
	stop()
	if shown.Wait(); err != nil {
		return err
	}
	outcome := "stopped at the end after %s; a later start continues"
	if end.Finish {
		outcome = "finished in %s"
	} else if s.files.wanted() {
		outcome = "stopped at the end after %s; open windows are left out"
	}
	_, err = fmt.Fprintf(os.Stderr, "%s: "+outcome+"\n%s", t.ApplicationID(), time.Since(began).Round(100*time.Millisecond), summary)
	return err
}

// showProgress updates the progress bar until ctx ends.
func showProgress(ctx context.Context, app *engine.App, line *statusline.Line) {
	defer line.Clear()
	for share := 0.0; backoff.Sleep(ctx, 100*time.Millisecond) == nil; {
		p := app.EndProgress()
		share = max(share, float64(p.Done)/float64(max(p.Done+p.Left, 1))) // records for repartition topics add to the work
		line.Show("%s\r", progressBar(p, share))                           // a line of the log overwrites the bar
	}
}

func progressBar(p engine.EndProgress, share float64) string {
	const width = 30
	doing := fmt.Sprintf("%d records left", p.Left)
	switch {
	case !p.Begun:
		doing = "starting"
	case p.Step >= ending.Finishing:
		doing = "closing the last windows"
	}
	return fmt.Sprintf("[%-*s] %3d%%  %s", width, strings.Repeat("=", int(share*width)), int(share*100), doing)
}

// endFlags are the flags that end a run.
type endFlags struct {
	untilEnd, finish bool
	until            timeflag.Value
}

// define defines the flags. The argument end is the program's default, or nil.
func (e *endFlags) define(f *flag.FlagSet, end *processor.End) {
	if end != nil {
		*e = endFlags{untilEnd: true, finish: end.Finish, until: timeflag.Value{Time: end.Time}}
	}
	f.BoolVar(&e.untilEnd, "until-end", e.untilEnd, "read the records that the inputs hold now, and exit; a later start continues")
	f.Var(&e.until, "until", "like --until-end, but read only the records before this event `time`, such as 2027-01-31T00:00:00Z")
	f.BoolVar(&e.finish, "finish", e.finish, "like --until-end or --until, but close all windows and fire all timers at the end; no input can follow")
}

// get returns the end that the flags ask for, or false if they ask for none.
func (e *endFlags) get() (processor.End, bool) {
	return processor.End{Time: e.until.Time, Finish: e.finish}, e.untilEnd || e.finish || !e.until.IsZero()
}
