// SPDX-License-Identifier: Apache-2.0

package pipeline

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/mapping"
	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/app/gctune"
)

// Commands returns the subcommands run, test, source, sink and plugins of "millrace connect". The flags f must be
// registered on their parent command. Commands adds the Mapping transform to plugins if it is missing.
func Commands(f *cli.Flags, plugins connect.Plugins) []*cobra.Command {
	plugins = withMapping(plugins)
	return []*cobra.Command{
		newRun(f, plugins), newTest(f, plugins),
		newOneLiner(f, plugins, connect.KindSource), newOneLiner(f, plugins, connect.KindSink), newPlugins(f, plugins),
	}
}

func withMapping(plugins connect.Plugins) connect.Plugins {
	if _, err := plugins.Find("Mapping", connect.KindTransform); err != nil {
		return slices.Concat(plugins, mapping.Plugins())
	}
	return plugins
}

// A session holds the flags and output streams of a command that runs a pipeline.
type session struct {
	flags      *cli.Flags
	out, notes io.Writer
	hasBrokers bool

	dryRun, untilEnd, verbose bool
	showOffsets               bool
	reset                     string // the value of --reset-offsets
	limit                     int
	metrics                   string
	data                      string // the data directory of the bundled broker, or "" if none is used
}

func newSession(f *cli.Flags, cmd *cobra.Command) *session {
	s := &session{flags: f}
	flags := cmd.Flags()
	flags.BoolVar(&s.dryRun, "dry-run", false, "print the records that would be written, from the beginning of the source, and change nothing")
	flags.IntVar(&s.limit, "limit", 20, "maximum number of records that --dry-run prints; 0: all")
	flags.StringVar(&s.metrics, "metrics", "", "`host:port` at which to serve /metrics, /healthz and /readyz")
	flags.BoolVarP(&s.verbose, "verbose", "v", false, "log the connectors' activity, not only warnings")
	flags.BoolVar(&s.showOffsets, "show-offsets", false, "print the connectors' offsets, and run nothing")
	flags.StringVar(&s.reset, "reset-offsets", "", "make the next run start over, and run nothing; `which` is source, sink, or a part that --show-offsets prints")
	flags.Lookup("reset-offsets").NoOptDefVal = onlyConnector
	return s
}

func (s *session) addUntilEnd(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&s.untilEnd, "until-end", false, "stop once all records that the topics hold now have been written")
}

func (s *session) bundled(p *pipeline) bool {
	return !s.hasBrokers && !p.source.isTopic() && !p.sink.isTopic()
}

func (s *session) logger() *slog.Logger {
	level := slog.LevelWarn
	if s.verbose {
		level = slog.LevelInfo
	}
	return slog.New(quietFailures{slog.NewTextHandler(s.notes, &slog.HandlerOptions{Level: level})})
}

func (s *session) start(cmd *cobra.Command, p *pipeline) error {
	s.out, s.notes = cmd.OutOrStdout(), cmd.ErrOrStderr()
	s.hasBrokers = cmd.Flags().Changed("brokers") || os.Getenv("MILLRACE_BROKERS") != ""
	switch {
	case s.limit < 0 || cmd.Flags().Changed("limit") && !s.dryRun:
		return cli.Usagef("--limit is for --dry-run, and must not be negative")
	case cmd.Flags().Changed("data") && !s.bundled(p):
		return cli.Usagef("--data is for a pipeline between two connectors, without --brokers, $MILLRACE_BROKERS and a context")
	case s.reset != "" && (s.showOffsets || s.dryRun) || s.showOffsets && s.dryRun:
		return cli.Usagef("--dry-run, --show-offsets and --reset-offsets exclude each other")
	case s.reset == "" && cmd.Flags().Changed("reset-offsets"):
		return cli.Usagef("--reset-offsets: its value is empty")
	case s.untilEnd && !p.source.isTopic():
		return cli.Usagef("--until-end is for a source that is a topic: a connector ends when it is exhausted")
	}
	if err := p.check(); err != nil {
		return usage(err)
	}
	if _, _, err := p.toReset(s.reset); err != nil && s.reset != "" {
		return usage(err)
	}
	if s.dryRun {
		return p.dryRun(cmd.Context(), s)
	}
	defer gctune.Tune()()
	return p.run(cmd.Context(), s)
}

func usage(err error) error { return cli.Usagef("%v", err) }

func newRun(f *cli.Flags, plugins connect.Plugins) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run FILE",
		Short: "Run the pipeline of a YAML file: a source, a mapping and a sink",
		Long: `Run the pipeline in a YAML file, until its source is exhausted or a signal arrives. A second run resumes where the first stopped.

  name: big-orders
  source: {type: file, path: orders.jsonl}
  mapping:
    filter: value.amount > 100
    key: value.id
  sink: {topic: big-orders}

Two connectors are linked by a topic. Without --brokers, a broker in this process stores that topic in the --data directory.`,
		Args: cli.Args(cobra.ExactArgs(1)),
	}
	s := newSession(f, cmd)
	s.addUntilEnd(cmd)
	cmd.Flags().StringVar(&s.data, "data", "millrace-data", "data `directory` of the bundled broker")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		p, err := load(args[0], plugins)
		if err != nil {
			return usage(err)
		}
		return s.start(cmd, p)
	}
	return cmd
}

func newTest(f *cli.Flags, plugins connect.Plugins) *cobra.Command {
	return &cobra.Command{
		Use:   "test FILE...",
		Short: "Run the tests in pipeline files, without any server",
		Args:  cli.Args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, paths []string) error {
			var all []outcome
			for _, path := range paths {
				outcomes, err := testFile(cmd, path, plugins)
				if err != nil {
					return usage(err)
				}
				all = append(all, outcomes...)
			}
			if err := f.Print(cmd.OutOrStdout(), all, func(w io.Writer) error { return printOutcomes(w, all) }); err != nil {
				return err
			}
			total := cli.Count(len(all), "test")
			if failed := slices.DeleteFunc(all, func(o outcome) bool { return o.Passed }); len(failed) > 0 {
				return fmt.Errorf("%d of %s failed", len(failed), total)
			}
			return nil
		},
	}
}

func testFile(cmd *cobra.Command, path string, plugins connect.Plugins) ([]outcome, error) {
	p, err := load(path, plugins)
	if err != nil {
		return nil, err
	}
	if err := p.checkWithoutSecrets(); err != nil {
		return nil, err
	}
	if len(p.tests) == 0 {
		return nil, errors.New(path + ": it has no tests")
	}
	return p.runTests(cmd.Context())
}
