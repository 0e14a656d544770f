// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/running"
	"github.com/millrace/millrace/internal/kafka/admin/groups"
)

const (
	sampleEvery = time.Second
	leastTime   = 5 * time.Second
)

// New is "millrace doctor".
func New(f *cli.Flags) *cobra.Command {
	var group string
	var watch time.Duration
	app := running.New(f)
	cmd := &cobra.Command{
		Use: "doctor", Short: "Find why records are missing, a lag grows or a group never comes to rest", Args: cli.Args(cobra.NoArgs),
		Long: `Find why records are missing, a lag grows or a group never comes to rest, and what mends it.

The application at --http is asked, and its group is watched; with --group any consumer group of the
cluster. It takes some seconds, and up to 40 while records wait and nothing is committed.
It ends with 1 if something is wrong now; what has been before is told as well.`,
		Example: "  millrace doctor\n  millrace doctor --group billing --brokers kafka.example.com:9092",
		RunE: func(cmd *cobra.Command, _ []string) error {
			watched := group
			var before running.Overview
			if group == "" {
				if err := app.Get(cmd.Context(), "/api/app", &before); err != nil {
					return fmt.Errorf("%w; to look at a consumer group say --group", err)
				}
				watched = before.Instances[0].Application
			}
			samples, err := take(cmd.Context(), f, watched, watch, cli.NewProgress(cmd.ErrOrStderr()))
			if err != nil {
				return err
			}
			findings := []Finding{}
			if group == "" {
				var now running.Overview
				if err := app.Get(cmd.Context(), "/api/app", &now); err != nil {
					return err
				}
				findings = append(findings, ofApplication(&before, &now)...)
			}
			findings = append(findings, ofGroup(samples)...)
			if err := f.Print(cmd.OutOrStdout(), findings, func(w io.Writer) error { return write(w, watched, samples, findings) }); err != nil {
				return err
			}
			if slices.ContainsFunc(findings, isPresent) {
				return errFound
			}
			return nil
		},
	}
	f.Add(cmd)
	app.Add(cmd)
	cmd.Flags().StringVarP(&group, "group", "g", "", "look at this consumer `group`")
	cmd.Flags().DurationVar(&watch, "watch", 40*time.Second, "how long to wait for a commit while records wait: longer than the time between two")
	_ = cmd.RegisterFlagCompletionFunc("group", f.Groups())
	return cmd
}

// errFound is the end of a command that has found something.
var errFound = errors.New("something is wrong")

func isPresent(f Finding) bool { return !f.Past }

func write(w io.Writer, group string, samples []sample, findings []Finding) error {
	g := samples[len(samples)-1].group
	var errs []error
	say := func(format string, args ...any) {
		_, err := fmt.Fprintf(w, format, args...)
		errs = append(errs, err)
	}
	say("group %s: %s, %s, lag %d\n", cli.Clean(group), g.State, cli.Count(len(g.Members), "member"), g.Lag)
	if !slices.ContainsFunc(findings, isPresent) {
		say("nothing is wrong now\n")
	}
	for _, f := range findings {
		when := ""
		if f.Past {
			when = "earlier: "
		}
		say("\n%s%s\n  -> %s\n", when, cli.Clean(f.What), cli.Clean(f.Mend))
	}
	return errors.Join(errs...)
}

// take looks at a group each second: for a few, and on while records wait and nothing of them is committed.
func take(ctx context.Context, f *cli.Flags, group string, longest time.Duration, progress *cli.Progress) ([]sample, error) {
	cl, err := f.Client(ctx)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	defer progress.Clear()
	tick := time.NewTicker(sampleEvery)
	defer tick.Stop()
	var all []sample
	for {
		s, err := look(ctx, f, cl, group)
		if err != nil {
			return nil, err
		}
		all = append(all, s)
		if took := span(all); took >= longest || took >= leastTime && !waits(all) {
			return all, nil
		}
		progress.Show("watching group %s", group)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// waits reports whether members have records before them of which they have committed nothing yet.
func waits(samples []sample) bool {
	for _, m := range movements(samples) {
		if m.alwaysBusy && m.out == 0 && m.now.Member != "" {
			return true
		}
	}
	return false
}

func look(ctx context.Context, f *cli.Flags, cl *kgo.Client, group string) (s sample, err error) {
	ctx, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	adm := kadm.NewClient(cl)
	s = sample{at: time.Now(), stable: map[groups.TopicPartition]int64{}}
	var failures cli.Failures
	all, err := groups.Describe(ctx, cl, func(group string, err error, text string) { failures.Add("group "+group, cli.Explain(err, text)) }, group)
	if err = errors.Join(err, failures.Err()); err != nil {
		return s, err
	}
	if s.group, err = groups.ProgressOf(ctx, adm, all[0]); err != nil {
		return s, err
	}
	var topics []string
	for _, p := range s.group.Partitions {
		if n := len(topics); n == 0 || topics[n-1] != p.Topic {
			topics = append(topics, p.Topic)
		}
	}
	if len(topics) == 0 {
		return s, nil
	}
	committed, err := adm.ListCommittedOffsets(ctx, topics...)
	if errors.Is(err, kerr.LeaderNotAvailable) { // a finding, and no failure
		err = nil
	}
	for _, p := range s.group.Partitions {
		s.stable[p.TopicPartition] = groups.OffsetOf(committed, p.TopicPartition)
	}
	return s, err
}
