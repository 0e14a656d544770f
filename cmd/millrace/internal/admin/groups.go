// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"context"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/groups"
)

// NewGroups returns the command "millrace groups".
func NewGroups(f *cli.Flags) *cobra.Command {
	cmd := cli.Group("groups", "List, describe and delete consumer groups",
		newGroupsList(f), newGroupsDescribe(f), newGroupsMembers(f), newGroupsRemoveMember(f), newGroupsDelete(f))
	f.Add(cmd)
	return cmd
}

type topicPartition = groups.TopicPartition

// describeGroups describes the named groups, and adds the error for each group that fails to failures.
func describeGroups(ctx context.Context, cl *kgo.Client, failures *cli.Failures, names ...string) ([]groups.Group, error) {
	return groups.Describe(ctx, cl, func(group string, err error, text string) { failures.Add("group "+group, cli.Explain(err, text)) }, names...)
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
