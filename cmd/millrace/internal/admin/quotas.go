// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/app/bytesize"
	"github.com/millrace/millrace/internal/kafka/admin/quotas"
)

const quotasHelp = `An ENTITY is user=NAME, client-id=NAME, both, or ip=ADDRESS. Use default-user, default-client-id or
default-ip in place of a name to set a default. It applies separately to each name that has no quota of its own.

  producer_byte_rate         bytes per second; may end in KB, MB, GB, KiB, MiB or GiB
  consumer_byte_rate         the same for fetched records
  request_percentage         share of a broker's time spent on requests; 100 is one CPU core
  controller_mutation_rate   partitions created or deleted per second
  connection_creation_rate   new connections per second, for an ip`

// NewQuotas returns "millrace quotas".
func NewQuotas(f *cli.Flags) *cobra.Command {
	cmd := cli.Group("quotas", "List, set and delete the quotas of users, client ids and addresses",
		quotaCommand(f, "list [ENTITY]", "List all quotas, or only those of matching entities", "list user=shop", listsQuotas),
		quotaCommand(f, "set ENTITY QUOTA=VALUE...", "Set quotas of an entity; its other quotas do not change", "set user=shop producer_byte_rate=10MiB", setsQuotas),
		quotaCommand(f, "delete ENTITY [QUOTA...]", "Delete some quotas of an entity, or all", "delete default-user request_percentage", deletesQuotas),
	)
	f.Add(cmd)
	return cmd
}

// A quotaAction is the work of a command. It returns the quotas to print.
type quotaAction func(context.Context, *kadm.Client) ([]quotas.Quota, error)

// quotaCommand returns a quotas subcommand. The function plan validates the arguments before any broker is contacted.
func quotaCommand(f *cli.Flags, use, short, example string, plan func(kadm.ClientQuotaEntity, []string) (quotaAction, error)) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Long: short + ".\n\n" + quotasHelp, Example: "  millrace quotas " + example,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			action, err := plan(quotas.CutEntity(args))
			if err != nil {
				return err
			}
			return f.Admin(cmd.Context(), func(ctx context.Context, adm *kadm.Client, _ *kgo.Client) error {
				all, err := action(ctx, adm)
				if err != nil {
					return err
				}
				return f.Print(cmd.OutOrStdout(), all, func(w io.Writer) error { return printQuotas(w, cmd.Name(), all) })
			})
		},
	}
}

func printQuotas(w io.Writer, command string, all []quotas.Quota) error {
	t := cli.NewTable("ENTITY", map[string]string{"list": "QUOTA", "set": "SET", "delete": "DELETED"}[command], "#VALUE")
	for _, q := range all {
		t.Row(q.Entity, q.Name, strconv.FormatFloat(q.Value, 'f', -1, 64))
	}
	return t.Write(w)
}

const wantEntity = "want user=NAME, client-id=NAME, ip=ADDRESS, default-user, default-client-id or default-ip"

func listsQuotas(entity kadm.ClientQuotaEntity, rest []string) (quotaAction, error) {
	if len(rest) > 0 {
		return nil, cli.Usagef("%q: %s", rest[0], wantEntity)
	}
	return func(ctx context.Context, adm *kadm.Client) ([]quotas.Quota, error) {
		return quotas.List(ctx, adm, entity, false)
	}, nil
}

func setsQuotas(entity kadm.ClientQuotaEntity, pairs []string) (quotaAction, error) {
	if len(entity) == 0 || len(pairs) == 0 {
		return nil, cli.Usagef("%s, and QUOTA=VALUE", wantEntity)
	}
	for _, part := range entity {
		if part.Type != "user" || part.Name == nil {
			continue
		}
		if err := checkUserName(*part.Name); err != nil {
			return nil, err
		}
	}
	var all []quotas.Quota
	for _, pair := range pairs {
		name, text, _ := strings.Cut(pair, "=")
		value, err := parseRate(name, text)
		if err != nil {
			return nil, cli.Usagef("%q: want QUOTA=NUMBER, such as producer_byte_rate=10MiB", pair)
		}
		all = append(all, quotas.Quota{Entity: quotas.EntityText(entity), Name: name, Value: value})
	}
	return func(ctx context.Context, adm *kadm.Client) ([]quotas.Quota, error) {
		return all, alterQuotas(ctx, adm, entity, all, false)
	}, nil
}

func parseRate(name, text string) (float64, error) {
	if strings.HasSuffix(name, "_byte_rate") {
		n, err := bytesize.Parse(text)
		return float64(n), err
	}
	return strconv.ParseFloat(text, 64)
}

func deletesQuotas(entity kadm.ClientQuotaEntity, names []string) (quotaAction, error) {
	if len(entity) == 0 {
		return nil, cli.Usagef(wantEntity)
	}
	return func(ctx context.Context, adm *kadm.Client) ([]quotas.Quota, error) {
		all, err := quotas.List(ctx, adm, entity, true)
		if err != nil {
			return nil, err
		}
		if len(all) == 0 {
			return nil, fmt.Errorf("%q has no quotas", quotas.EntityText(entity))
		}
		for _, name := range names {
			if !slices.ContainsFunc(all, func(q quotas.Quota) bool { return q.Name == name }) {
				return nil, fmt.Errorf("%q has no quota %q", quotas.EntityText(entity), name)
			}
		}
		all = slices.DeleteFunc(all, func(q quotas.Quota) bool { return len(names) > 0 && !slices.Contains(names, q.Name) })
		return all, alterQuotas(ctx, adm, entity, all, true)
	}, nil
}

func alterQuotas(ctx context.Context, adm *kadm.Client, entity kadm.ClientQuotaEntity, all []quotas.Quota, remove bool) error {
	entry := kadm.AlterClientQuotaEntry{Entity: entity}
	for _, q := range all {
		entry.Ops = append(entry.Ops, kadm.AlterClientQuotaOp{Key: q.Name, Value: q.Value, Remove: remove})
	}
	results, err := adm.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry})
	if err == nil && len(results) > 0 {
		err = cli.Explain(results[0].Err, results[0].ErrMessage)
	}
	return err
}
