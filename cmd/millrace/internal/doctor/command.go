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
	"github.com/millrace/millrace/internal/app/statusline"
	"github.com/millrace/millrace/internal/kafka/admin/groups"
)

const (
	sampleEvery = time.Second
	minWatch    = 5 * time.Second
)

// New returns the "millrace doctor" command.
func New(f *cli.Flags) *cobra.Command {
	var group string
	var watch time.Duration
	app := running.New(f)
	cmd := &cobra.Command{
		Use: "doctor", Short: "Diagnose missing records, growing lag and repeated rebalances", Args: cli.Args(cobra.NoArgs),
		Long: `Diagnose missing records, growing lag and repeated rebalances, and suggest a fix for each problem.

The command queries the application at --http and watches its consumer group. With --group it
watches any consumer group instead. It takes about 5 seconds, or as long as --watch if the group
has lag and commits nothing.

The exit code is 1 if there is a current problem. Past problems are reported too, marked "earlier".`,
		Example: "  millrace doctor\n  millrace doctor --group billing --brokers kafka.example.com:9092",
		RunE: func(cmd *cobra.Command, _ []string) error {
			watched := group
			var before running.Overview
			if group == "" {
				if err := app.Get(cmd.Context(), "/api/app", &before); err != nil {
					return fmt.Errorf("%w; to diagnose a consumer group, use --group", err)
				}
				watched = before.Instances[0].Application
			}
			samples, err := watchGroup(cmd.Context(), f, watched, watch, statusline.New(cmd.ErrOrStderr()))
			if err != nil {
				return err
			}
			findings := []Finding{}
			if group == "" {
				var now running.Overview
				if err := app.Get(cmd.Context(), "/api/app", &now); err != nil {
					return err
				}
				findings = append(findings, diagnoseApplication(&before, &now)...)
			}
			findings = append(findings, diagnoseGroup(samples)...)
			if err := f.Print(cmd.OutOrStdout(), findings, func(w io.Writer) error { return write(w, watched, samples, findings) }); err != nil {
				return err
			}
			if slices.ContainsFunc(findings, isCurrent) {
				return errFound
			}
			return nil
		},
	}
	f.Add(cmd)
	app.Add(cmd)
	cmd.Flags().StringVarP(&group, "group", "g", "", "diagnose this consumer `group` instead of an application")
	cmd.Flags().DurationVar(&watch, "watch", 40*time.Second, "how long to wait for a commit while the group has lag; must exceed the consumers' commit interval")
	_ = cmd.RegisterFlagCompletionFunc("group", f.Groups())
	return cmd
}

// errFound makes the command exit with code 1 when it has found a current problem.
var errFound = errors.New("something is wrong")

func isCurrent(f Finding) bool { return !f.Past }

func write(w io.Writer, group string, samples []sample, findings []Finding) error {
	g := samples[len(samples)-1].group
	var errs []error
	printf := func(format string, args ...any) {
		_, err := fmt.Fprintf(w, format, args...)
		errs = append(errs, err)
	}
	printf("group %s: %s, %s, lag %d\n", cli.Clean(group), g.State, cli.Count(len(g.Members), "member"), g.Lag)
	if !slices.ContainsFunc(findings, isCurrent) {
		printf("nothing is wrong now\n")
	}
	for _, f := range findings {
		when := ""
		if f.Past {
			when = "earlier: "
		}
		printf("\n%s%s\n  -> %s\n", when, cli.Clean(f.Problem), cli.Clean(f.Remedy))
	}
	return errors.Join(errs...)
}

// watchGroup samples a group's state every second, for minWatch. It keeps sampling while a lagging partition has not
// yet had a commit. The parameter longest limits the total time.
func watchGroup(ctx context.Context, f *cli.Flags, group string, longest time.Duration, progress *statusline.Line) ([]sample, error) {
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
		s, err := takeSample(ctx, f, cl, group)
		if err != nil {
			return nil, err
		}
		all = append(all, s)
		if took := span(all); took >= longest || took >= minWatch && !awaitingCommit(all) {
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

// awaitingCommit reports whether an assigned partition has had lag in every sample, without any commit.
func awaitingCommit(samples []sample) bool {
	for _, m := range trendsOf(samples) {
		if m.alwaysLagging && m.out == 0 && m.now.Member != "" {
			return true
		}
	}
	return false
}

func takeSample(ctx context.Context, f *cli.Flags, cl *kgo.Client, group string) (s sample, err error) {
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
	if errors.Is(err, kerr.LeaderNotAvailable) { // diagnoseGroup reports this as a finding
		err = nil
	}
	for _, p := range s.group.Partitions {
		s.stable[p.TopicPartition] = groups.OffsetOf(committed, p.TopicPartition)
	}
	return s, err
}
