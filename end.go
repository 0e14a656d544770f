// SPDX-License-Identifier: Apache-2.0

package millrace

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"

	"github.com/millrace/millrace/internal/app/timeflag"
	"github.com/millrace/millrace/processor"
)

// RunToEnd runs t up to an end of its input, and then shuts down gracefully.
func RunToEnd(ctx context.Context, t *processor.Topology, cfg Config, end processor.End) (processor.Summary, error) {
	cfg.Engine.End = &end
	i, err := Start(ctx, t, cfg)
	if err != nil {
		return processor.Summary{}, err
	}
	summary, err := i.App.AwaitEnd(ctx)
	bound, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeBound)
	defer cancel()
	return summary, errors.Join(err, i.Close(bound))
}

// runToEnd is [RunToEnd] with a progress bar and a printed summary.
func (s *settings) runToEnd(ctx context.Context, t *processor.Topology, cfg Config, end processor.End) error {
	summary, err := RunToEnd(ctx, t, cfg, end)
	if err == nil {
		_, err = fmt.Fprintln(os.Stderr, summary)
	}
	return err
}

// endFlags are the flags that end a run.
type endFlags struct {
	untilEnd, finish bool
	until            timeflag.Value
}

func (e *endFlags) define(f *flag.FlagSet) {
	f.BoolVar(&e.untilEnd, "until-end", false, "read the records that the inputs hold now, and exit; a later start continues")
	f.Var(&e.until, "until", "like --until-end, but read only the records before this event `time`")
	f.BoolVar(&e.finish, "finish", false, "at the end, close all windows and fire all timers")
}

// get returns the end that the flags ask for, or false if they ask for none.
func (e *endFlags) get() (processor.End, bool) {
	return processor.End{Time: e.until.Time, Finish: e.finish}, e.untilEnd || e.finish || !e.until.IsZero()
}
