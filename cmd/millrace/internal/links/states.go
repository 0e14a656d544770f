// SPDX-License-Identifier: Apache-2.0

package links

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker/mirrors"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
)

func newSet(f *cli.Flags, verb, short string, state mirrors.State) *cobra.Command {
	return forTopics(f, &cobra.Command{Use: verb, Short: short}, string(state),
		func(ctx context.Context, cl *kgo.Client, all []mirrors.Topic) error {
			return set(ctx, cl, all, state)
		})
}

func newPromote(f *cli.Flags) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use: "promote", Short: "Turn mirror topics into ordinary topics that accept producers",
		Long: `Turn mirror topics into ordinary topics that accept producers. This cannot be undone.

Stop the source's producers and consumers first. The command waits, for at most --timeout,
until all of the source's records and group offsets have been copied.

--force does not contact the source: the topics keep the records that they have, and their
open transactions are aborted.`,
		Example: "  millrace mirrors promote orders payments\n  millrace mirrors promote --all --force",
	}
	cmd.Flags().BoolVar(&force, "force", false, "promote immediately, if the source is gone; records that were not copied yet are lost")
	return forTopics(f, cmd, "promoted", func(ctx context.Context, cl *kgo.Client, all []mirrors.Topic) error {
		state := mirrors.Draining
		if force {
			state = mirrors.Promoting
		}
		if err := set(ctx, cl, all, state); err != nil {
			return err
		}
		err := mirrors.AwaitPromotion(ctx, cl, names(all)...)
		switch {
		case !errors.Is(err, context.DeadlineExceeded):
			return err
		case force:
			return fmt.Errorf("the promotion continues: %v", err) //nolint:errorlint // the cluster has responded, so this must not count as a timeout
		default:
			return fmt.Errorf("%v\nThe promotion continues. \"millrace mirrors resume\" cancels it, and --force completes it without the source", err) //nolint:errorlint // the same
		}
	})
}

// forTopics sets up cmd to run an action on the mirror topics that its arguments name, or on all of them with --all.
// The command then prints a line such as "promoted: orders, payments", where done is the first word.
func forTopics(f *cli.Flags, cmd *cobra.Command, done string, do func(context.Context, *kgo.Client, []mirrors.Topic) error) *cobra.Command {
	var everything bool
	cmd.Use += " TOPIC...|--all"
	cmd.Flags().BoolVar(&everything, "all", false, "all mirror topics")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if everything == (len(args) > 0) {
			return cli.Usagef("name topics or give --all: see %s --help", cmd.CommandPath())
		}
		return f.Admin(cmd.Context(), func(ctx context.Context, _ *kadm.Client, cl *kgo.Client) error {
			all, err := find(ctx, cl, args)
			if err == nil && len(all) == 0 {
				err = errors.New("there is no mirror topic, or this client lacks DESCRIBE_CONFIGS on them")
			}
			if err == nil {
				err = do(ctx, cl, all)
			}
			if err != nil {
				return err
			}
			return f.Print(cmd.OutOrStdout(), map[string][]string{done: names(all)}, func(w io.Writer) error {
				_, err := fmt.Fprintf(w, "%s: %s\n", done, strings.Join(names(all), ", "))
				return err
			})
		})
	}
	return cmd
}

// set changes the state of mirror topics. A topic that is being promoted to an ordinary topic passes through the states
// Draining and Promoting, in that order, so set never changes Promoting to Draining.
func set(ctx context.Context, cl *kgo.Client, all []mirrors.Topic, state mirrors.State) (err error) {
	for _, t := range all {
		if t.State != mirrors.Promoting || state == mirrors.Following || state == mirrors.Stopped {
			err = errors.Join(err, mirrors.Set(ctx, cl, t.Name, state))
		}
	}
	return err
}

func names(all []mirrors.Topic) (names []string) {
	for _, t := range all {
		names = append(names, t.Name)
	}
	return names
}
