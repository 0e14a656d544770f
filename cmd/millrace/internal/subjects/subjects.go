// SPDX-License-Identifier: Apache-2.0

// Package subjects is "millrace schemas", a client of any schema registry with Confluent's API.
package subjects

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
)

// flags are the flags that the subcommands share.
type flags struct {
	registry cli.Registry
	output   cli.Flags // only JSON is set
}

// New returns the command "millrace schemas".
func New() *cobra.Command {
	var f flags
	cmd := cli.Group("schemas", "List, get, register and check the schemas of a registry", f.newList(), f.newGet(), f.newRegister(), f.newCheck())
	f.registry.Add(cmd.PersistentFlags())
	cmd.PersistentFlags().BoolVar(&f.output.JSON, "json", false, "print JSON")
	return cmd
}

// run returns a command's RunE, which gets the registry's client.
func (f *flags) run(do func(cmd *cobra.Command, client *sr.Client, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		client, err := f.registry.Client()
		if err != nil {
			return err
		}
		err = do(cmd, client.API(), args)
		if refusal, ok := errors.AsType[*sr.ResponseError](err); ok {
			return fmt.Errorf("the registry responded with status %d: %.2000s", refusal.StatusCode, cli.Clean(refusal.Error()))
		}
		return err
	}
}

// A summary names a version of a subject.
type summary struct {
	Subject string        `json:"subject"`
	Type    sr.SchemaType `json:"type"`
	Version int           `json:"version"`
	ID      int           `json:"id"`
}

func summaryOf(s sr.SubjectSchema) summary { return summary{s.Subject, s.Type, s.Version, s.ID} }

const latest = -1 // the version number that stands for a subject's latest version

func (f *flags) newList() *cobra.Command {
	return &cobra.Command{
		Use: "list [SUBJECT]", Short: "List the subjects with their latest versions, or all versions of one", Args: cli.Args(cobra.MaximumNArgs(1)),
		Example: "  millrace schemas list --registry http://localhost:8081\n  millrace schemas list orders-value",
		RunE: f.run(func(cmd *cobra.Command, client *sr.Client, args []string) (err error) {
			var found []sr.SubjectSchema
			if len(args) == 1 {
				found, err = client.Schemas(cmd.Context(), args[0])
			} else {
				found, err = latestOfAll(cmd, client)
			}
			if err != nil {
				return err
			}
			slices.SortStableFunc(found, func(a, b sr.SubjectSchema) int { return strings.Compare(a.Subject, b.Subject) })
			all, table := []summary{}, cli.NewTable("SUBJECT", "TYPE", "#VERSION", "#ID")
			for _, s := range found {
				all = append(all, summaryOf(s))
				table.Row(s.Subject, s.Type, s.Version, s.ID)
			}
			return f.output.Print(cmd.OutOrStdout(), all, table.Write)
		}),
	}
}

func latestOfAll(cmd *cobra.Command, client *sr.Client) ([]sr.SubjectSchema, error) {
	names, err := client.Subjects(cmd.Context())
	all := make([]sr.SubjectSchema, len(names))
	for i := 0; i < len(names) && err == nil; i++ {
		all[i], err = client.SchemaByVersion(cmd.Context(), names[i], latest)
	}
	return all, err
}

func (f *flags) newGet() *cobra.Command {
	var version, id int
	cmd := &cobra.Command{
		Use: "get [SUBJECT]", Short: "Print a schema", Args: cli.Args(cobra.MaximumNArgs(1)),
		Example: "  millrace schemas get orders-value > order.avsc\n  millrace schemas get orders-value --version 1\n  millrace schemas get --id 7",
		RunE: f.run(func(cmd *cobra.Command, client *sr.Client, args []string) (err error) {
			var s sr.SubjectSchema
			shown := any(&s)
			switch byID := cmd.Flags().Changed("id"); {
			case byID == (len(args) == 1) || byID && cmd.Flags().Changed("version"):
				return cli.Usagef("give either a subject or --id")
			case byID:
				s.Schema, err = client.SchemaByID(cmd.Context(), id)
				shown = &s.Schema
			default:
				s, err = client.SchemaByVersion(cmd.Context(), args[0], version)
			}
			if err != nil {
				return err
			}
			return f.output.Print(cmd.OutOrStdout(), shown, func(w io.Writer) error {
				_, err := fmt.Fprintln(w, strings.TrimRight(s.Schema.Schema, "\n"))
				return err
			})
		}),
	}
	cmd.Flags().IntVar(&version, "version", latest, "the subject's version; -1: the latest")
	cmd.Flags().IntVar(&id, "id", 0, "the schema's id, in place of a subject")
	return cmd
}
