// SPDX-License-Identifier: Apache-2.0

package rules

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/cmd/millrace/internal/topology"
	"github.com/millrace/millrace/trial"
)

// trialFlags maps the flags of "rules try" to those of millrace.Main.
var trialFlags = [][2]string{{"from", "trial-from"}, {"until", "until"}, {"matches", "trial-rows"}, {"json", "trial-json"}}

func newTry() *cobra.Command {
	rule := trial.Rule{Conditions: conditions{}}
	cmd := &cobra.Command{
		Use: "try NAME PATTERN -- PROGRAM [FLAGS...]", Short: "Show the matches that a rule would have had",
		Long: `Show the matches that a rule would have had in the retained input.

The command runs PROGRAM, the application's executable, with --trial-rule. Give it the flags
of the deployed application, such as --brokers. The program copies the input to a private
broker on this machine. It writes nothing to the cluster, and does not disturb the application.`,
		Example: "  millrace rules try card-test 'small{3} -> large within 10m' --from -24h -- ./fraud --brokers kafka:9092",
		Args: cli.Args(func(cmd *cobra.Command, args []string) error {
			if cmd.ArgsLenAtDash() != 2 || len(args) < 3 {
				return errors.New("want a name and a pattern, and then -- and the program")
			}
			return nil
		}),
		RunE: func(cmd *cobra.Command, args []string) error {
			rule.Name, rule.Pattern = args[0], args[1]
			return try(cmd, rule, args[2], args[3:])
		},
	}
	conditions(rule.Conditions).add(cmd)
	addDetection(cmd, &rule.Detection)
	f := cmd.Flags()
	f.String("from", "", "the event `time` from which the rule holds (default: the oldest input)")
	f.String("until", "", "the event `time` at which the input ends (default: its present end)")
	f.String("matches", "", "write all matches to this `file`, as JSON lines; the report shows ten")
	f.Bool("json", false, "print JSON")
	return cmd
}

func try(cmd *cobra.Command, rule trial.Rule, program string, args []string) error {
	path, err := exec.LookPath(program)
	if err == nil {
		err = topology.CheckProgram(path)
	}
	if err != nil {
		return cli.Usagef("%s: %v", program, err)
	}
	text, err := json.Marshal(rule)
	if err != nil {
		return cli.Usagef("%v", err)
	}
	flags := []string{"--trial-rule=" + string(text)} // first, so that no argument of the program can hide it
	for _, names := range trialFlags {
		if f := cmd.Flags().Lookup(names[0]); f.Changed {
			flags = append(flags, "--"+names[1]+"="+f.Value.String())
		}
	}
	run := exec.CommandContext(cmd.Context(), path, append(flags, args...)...)
	run.Stdout, run.Stderr = cmd.OutOrStdout(), cmd.ErrOrStderr()
	run.Cancel, run.WaitDelay = func() error { return run.Process.Signal(os.Interrupt) }, time.Minute // it deletes its copy
	if err = run.Run(); cmd.Context().Err() != nil {
		return cmd.Context().Err()
	} else if err != nil {
		return fmt.Errorf("%s: %w", program, err)
	}
	return nil
}
