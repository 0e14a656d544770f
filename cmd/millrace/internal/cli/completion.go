// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// completionTimeout is how long shell completion waits for the cluster.
const completionTimeout = 2 * time.Second

// A Completion has the signature of cobra's ValidArgsFunction.
type Completion = func(cmd *cobra.Command, args []string, toComplete string) ([]string, cobra.ShellCompDirective)

// Topics completes names of topics that are not among the arguments yet.
func (f *Flags) Topics() Completion {
	return f.complete(func(ctx context.Context, adm *kadm.Client) ([]string, error) {
		all, err := adm.ListTopics(ctx)
		return all.Names(), err
	})
}

// Groups completes ids of groups that are not among the arguments yet.
func (f *Flags) Groups() Completion {
	return f.complete(func(ctx context.Context, adm *kadm.Client) ([]string, error) {
		all, err := adm.ListGroups(ctx)
		return all.Groups(), err
	})
}

// TransactionalIDs completes transactional ids that are not among the arguments yet.
func (f *Flags) TransactionalIDs() Completion {
	return f.complete(func(ctx context.Context, adm *kadm.Client) ([]string, error) {
		all, err := adm.ListTransactions(ctx, nil, nil)
		return all.TransactionalIDs(), err
	})
}

// First restricts c to a command's first argument.
func First(c Completion) Completion {
	return func(cmd *cobra.Command, args []string, toComplete string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return c(cmd, args, toComplete)
	}
}

// complete returns a Completion that fetches names from the cluster. On an error it offers nothing, because an error
// message would disturb the shell's prompt.
func (f *Flags) complete(names func(context.Context, *kadm.Client) ([]string, error)) Completion {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if cmd.Flags().Lookup("context") != nil && applyContext(cmd.Flags(), cmd.Flags()) != nil { // cobra runs no hooks here
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		quick := *f
		quick.Timeout = min(f.Timeout, completionTimeout)
		ctx := cmd.Context()
		if ctx == nil {
			ctx = context.Background()
		}
		var all []string
		err := quick.Admin(ctx, func(ctx context.Context, adm *kadm.Client, _ *kgo.Client) (err error) {
			all, err = names(ctx, adm)
			return err
		})
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		all = slices.DeleteFunc(all, func(name string) bool { return slices.Contains(args, name) })
		return all, cobra.ShellCompDirectiveNoFileComp
	}
}
