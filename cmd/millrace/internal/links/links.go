// SPDX-License-Identifier: Apache-2.0

// Package links implements the command line for mirror topics, which a broker copies from another cluster. It has the
// flags of "millrace broker" that name that source cluster, and the command "millrace mirrors".
package links

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker/mirrors"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
)

// New returns "millrace mirrors".
func New(f *cli.Flags) *cobra.Command {
	cmd := cli.Group("mirrors", "List and promote the mirror topics of a broker that was started with --mirror-from",
		newList(f), newPromote(f),
		newSet(f, "stop", "Stop copying; the topics keep their records and still reject producers", mirrors.Stopped),
		newSet(f, "resume", "Resume copying after a stop, or cancel a pending promotion", mirrors.Following))
	f.Add(cmd)
	return cmd
}

func newList(f *cli.Flags) *cobra.Command {
	var partitions bool
	cmd := &cobra.Command{
		Use: "list [TOPIC...]", Aliases: []string{"ls"}, Short: "List mirror topics with their state, lag and last contact with the source",
		RunE: func(cmd *cobra.Command, names []string) error {
			return f.Admin(cmd.Context(), func(ctx context.Context, _ *kadm.Client, cl *kgo.Client) error {
				all, err := find(ctx, cl, names)
				if err != nil {
					return err
				}
				return f.Print(cmd.OutOrStdout(), append([]mirrors.Topic{}, all...), func(w io.Writer) error {
					if partitions {
						return writePartitions(w, all)
					}
					return writeTopics(w, all)
				})
			})
		},
	}
	cmd.Flags().BoolVar(&partitions, "partitions", false, "print one row per partition")
	return cmd
}

// find returns the named mirror topics, or all mirror topics if names is empty.
func find(ctx context.Context, cl *kgo.Client, names []string) ([]mirrors.Topic, error) {
	all, err := mirrors.List(ctx, cl, names...)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if !slices.ContainsFunc(all, func(t mirrors.Topic) bool { return t.Name == name }) {
			err = errors.Join(err, fmt.Errorf("%q is not a mirror topic, or this client lacks DESCRIBE_CONFIGS on it", name))
		}
	}
	return all, err
}

func writeTopics(w io.Writer, all []mirrors.Topic) error {
	table := cli.NewTable("TOPIC", "STATE", "#PARTITIONS", "#LAG", "LAST CONTACT", "PROBLEM")
	for _, t := range all {
		table.Row(t.Name, t.State, len(t.Partitions), known(t.Lag()), ago(t.Contact()), t.Problem())
	}
	return table.Write(w)
}

func writePartitions(w io.Writer, all []mirrors.Topic) error {
	table := cli.NewTable("TOPIC", "#PARTITION", "STATE", "#END", "#SOURCE END", "LAST CONTACT", "PROBLEM")
	for _, t := range all {
		for _, p := range t.Partitions {
			table.Row(t.Name, p.Index, t.State, known(p.End), known(p.SourceEnd), ago(p.Contact), cmp.Or(t.Reason, p.Problem))
		}
	}
	return table.Write(w)
}

func known(n int64) any {
	if n < 0 {
		return ""
	}
	return n
}

func ago(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return max(0, time.Since(t)).Truncate(time.Second).String() + " ago"
}
