// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
)

// growth holds the flags of "topics add-partitions": a number of partitions to add, or a new total.
type growth struct {
	by, to       int
	validateOnly bool
}

func newTopicsAddPartitions(f *cli.Flags) *cobra.Command {
	var g growth
	cmd := &cobra.Command{
		Use: "add-partitions TOPIC... {--by N | --to N}", Short: "Add partitions to topics", Args: cli.Args(cobra.MinimumNArgs(1)),
		Long: `Add partitions to topics. Existing records stay in their partitions, but new records with
the same key may go to another partition. The command warns if a topic has keyed records:
to join or count them by key, create a new topic with the desired number of partitions and
copy all records into it.`,
		RunE: func(cmd *cobra.Command, topics []string) error {
			if (g.by > 0) == (g.to > 0) {
				return cli.Usagef("want one of --by and --to, above 0")
			}
			return f.Admin(cmd.Context(), func(ctx context.Context, adm *kadm.Client, _ *kgo.Client) error {
				return addPartitions(ctx, f, adm, topics, g, cmd.OutOrStdout(), cmd.ErrOrStderr())
			})
		},
		ValidArgsFunction: f.Topics(),
	}
	cmd.Flags().IntVar(&g.by, "by", 0, "number of partitions to add")
	cmd.Flags().IntVar(&g.to, "to", 0, "total number of partitions")
	cmd.Flags().BoolVar(&g.validateOnly, "validate-only", false, "only validate the request, and change nothing")
	return cmd
}

func addPartitions(ctx context.Context, f *cli.Flags, adm *kadm.Client, topics []string, g growth, w, warnings io.Writer) error {
	keys := keyed(ctx, f, adm, topics)
	had, err := adm.ListTopics(ctx, topics...)
	if err != nil {
		return err
	}
	grow, n, did := adm.CreatePartitions, g.by, "now has"
	switch {
	case g.validateOnly && g.by > 0:
		grow, did = adm.ValidateCreatePartitions, "could have"
	case g.validateOnly:
		grow, n, did = adm.ValidateUpdatePartitions, g.to, "could have"
	case g.to > 0:
		grow, n = adm.UpdatePartitions, g.to
	}
	resps, err := grow(ctx, n, topics...)
	if err != nil {
		return err
	}
	all := []topicResult{}
	var failures cli.Failures
	for _, r := range resps {
		err := cli.Explain(r.Err, r.ErrMessage)
		failures.Add(r.Topic, err)
		t := topicResult{Topic: r.Topic, Error: errorText(err), Partitions: g.to}
		if g.by > 0 {
			t.Partitions = len(had[r.Topic].Partitions) + g.by
		}
		all = append(all, t)
	}
	sortTopics(all)
	err = f.Print(w, all, func(w io.Writer) error {
		for _, t := range all {
			if t.Error == "" {
				fmt.Fprintf(w, "%s %s %d partitions\n", t.Topic, did, t.Partitions)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, t := range all {
		if t.Error == "" && keys[t.Topic] {
			fmt.Fprintf(warnings, "warning: %s has records with keys, which stay in their partitions: new records with the same key may go "+
				"elsewhere. To join or count by key, copy all records into a new topic\n", cli.Clean(t.Topic))
		}
	}
	return failures.Err()
}
