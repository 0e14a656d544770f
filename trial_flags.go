// SPDX-License-Identifier: Apache-2.0

package millrace

import (
	"bufio"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"flag"
	"fmt"
	"os"

	"github.com/millrace/millrace/internal/app/statusline"
	"github.com/millrace/millrace/internal/app/timeflag"
	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/trial"
)

// trialFlags are the flags of a trial. Each of them selects a trial, so that a forgotten --trial deploys nothing.
type trialFlags struct {
	on, calls, json bool
	from            timeflag.Value
	rows, savepoint string
	rule            *trial.Rule
}

func (t *trialFlags) define(f *flag.FlagSet) {
	f.BoolVar(&t.on, "trial", false, "replay the deployed application's input in private, report the rows that differ, and exit; with status 3 if there are any")
	f.Var(&t.from, "trial-from", "like --trial, but compare only the rows from this event `time` on; see also --until")
	f.StringVar(&t.savepoint, "trial-savepoint", "", "like --trial, but start with the state of the savepoint in this `directory`")
	f.Func("trial-rule", "like --trial, but report the matches of the rule in this `JSON`, which has a pattern, and may have a name, conditions and a detection", func(text string) error {
		t.rule = &trial.Rule{}
		return json.Unmarshal([]byte(text), t.rule, json.RejectUnknownMembers(true))
	})
	f.BoolVar(&t.calls, "trial-calls", false, "like --trial, but let MapValuesAsync call its function")
	f.BoolVar(&t.json, "trial-json", false, "like --trial, but print the report as JSON")
	f.StringVar(&t.rows, "trial-rows", "", "like --trial, and write all rows that differ, or all matches of a rule, to this `file`, as JSON lines")
}

func (t *trialFlags) wanted() bool { return *t != trialFlags{} }

var errDiffers = errors.New("the results differ from those of the deployed version")

// exitStatus returns the exit status for the error of a run.
func exitStatus(err error) int {
	if errors.Is(err, errDiffers) {
		return 3
	}
	return 1
}

// runTrial is [Trial] with a printed report.
func (s *settings) runTrial(ctx context.Context, t *processor.Topology) error {
	end, _ := s.end.get()
	if s.files.wanted() || s.given["finish"] != nil {
		return errors.New("a trial follows the deployed application, so it takes neither files nor --finish")
	}
	report, err := s.trialWithRows(ctx, t, trial.Options{
		From: s.trial.from.Time, Until: end.Time, Savepoint: s.trial.savepoint, Calls: s.trial.calls, Rule: s.trial.rule,
	})
	switch {
	case ctx.Err() != nil:
		return errors.New("the trial was interrupted")
	case err != nil && !errors.Is(err, trial.ErrNothingCompared):
		return err
	}
	text := []byte(report.String())
	if s.trial.json {
		var bad error
		if text, bad = json.Marshal(report, jsontext.Multiline(true), jsontext.AllowInvalidUTF8(true)); bad != nil {
			return bad
		}
	}
	if _, bad := fmt.Fprintf(os.Stdout, "%s\n", text); bad != nil {
		return bad
	}
	if report.Differs() {
		return errDiffers
	}
	return err
}

// trialWithRows runs a trial that writes the file of --trial-rows.
func (s *settings) trialWithRows(ctx context.Context, t *processor.Topology, options trial.Options) (trial.Report, error) {
	watch := func(ctx context.Context, app *processor.App) {
		showProgress(ctx, instance.Of(app).Engine, statusline.New(os.Stderr))
	}
	if s.trial.rows == "" {
		return watchTrial(ctx, t, s.Config, options, watch)
	}
	file, err := os.Create(s.trial.rows)
	if err != nil {
		return trial.Report{}, fmt.Errorf("--trial-rows: %w", err)
	}
	buffered := bufio.NewWriter(file)
	lines := jsontext.NewEncoder(buffered)
	options.OnDifference = func(d trial.Difference) error { return json.MarshalEncode(lines, d) }
	options.OnMatch = func(m trial.Match) error { return json.MarshalEncode(lines, m) }
	report, err := watchTrial(ctx, t, s.Config, options, watch)
	if closing := errors.Join(buffered.Flush(), file.Close()); closing != nil {
		return trial.Report{}, fmt.Errorf("--trial-rows: %w", closing)
	}
	return report, err
}
