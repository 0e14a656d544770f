// SPDX-License-Identifier: Apache-2.0

package pipeline

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/connect"
)

var kinds = []connect.Kind{connect.KindSource, connect.KindSink, connect.KindTransform, connect.KindPredicate, connect.KindConverter}

// A description is a plugin as the command prints it.
type description struct {
	Name    string              `json:"name"`
	Kind    connect.Kind        `json:"kind"`
	Aliases []string            `json:"aliases,omitempty"`
	Doc     string              `json:"doc"`
	Options []optionDescription `json:"options"`
}

type optionDescription struct {
	Name     string   `json:"name"`
	Aliases  []string `json:"aliases,omitempty"`
	Type     string   `json:"type"`
	Required bool     `json:"required"`
	Default  string   `json:"default,omitempty"`
	OneOf    []string `json:"one_of,omitempty"`
	Doc      string   `json:"doc"`
}

func describe(p connect.Plugin, options []connect.Option) description {
	d := description{p.Name, p.Kind(), p.Aliases, p.Doc, []optionDescription{}}
	for _, o := range options {
		d.Options = append(d.Options, optionDescription{o.Name, o.Aliases, strings.ToLower(o.Type), o.Required, o.Default, o.OneOf, o.Doc})
	}
	return d
}

func newPlugins(f *cli.Flags, plugins connect.Plugins) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "plugins [NAME]",
		Short: "List connectors, transforms and converters, or the options of one",
		Args:  cli.Args(cobra.MaximumNArgs(1)),
	}
	common := cmd.Flags().Bool("all", false, "also list the options that all sources or all sinks have")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var found []description
		var names []string
		for _, kind := range kinds {
			for _, p := range plugins {
				if p.Kind() != kind {
					continue
				}
				if names = append(names, outerName(p)); len(args) > 0 && !isNamed(p, args[0]) {
					continue
				}
				options := p.Options()
				if *common {
					options = slices.Concat(options, connect.CommonOptions(kind))
				}
				found = append(found, describe(p, options))
			}
		}
		if len(args) == 0 {
			return f.Print(cmd.OutOrStdout(), found, func(w io.Writer) error { return printPlugins(w, found) })
		}
		if len(found) == 0 {
			return cli.Usagef("there is no plugin %q: %s", args[0], didYouMean(args[0], names, "see millrace connect plugins"))
		}
		return f.Print(cmd.OutOrStdout(), found, func(w io.Writer) error { return printOptions(w, found, *common) })
	}
	return cmd
}

// isNamed reports whether name refers to p. It also accepts "Cast" for "Cast$Key" and "Cast$Value", because a shell
// expands the unquoted $Key to nothing.
func isNamed(p connect.Plugin, name string) bool {
	_, err := connect.Plugins{p}.Find(name, kinds...)
	return err == nil || strings.EqualFold(outerName(p), name)
}

func outerName(p connect.Plugin) string {
	name, _, _ := strings.Cut(p.Name, "$")
	return name
}

func printPlugins(w io.Writer, all []description) error {
	t := cli.NewTable("NAME", "KIND", "WHAT IT DOES")
	for _, d := range all {
		t.Row(d.Name, d.Kind, d.Doc)
	}
	return t.Write(w)
}

func printOptions(w io.Writer, all []description, common bool) error {
	var b strings.Builder
	for _, d := range all {
		fmt.Fprintf(&b, "%s (%s): %s\n", d.Name, d.Kind, d.Doc)
		for _, o := range d.Options {
			traits := []string{cmp.Or(strings.Join(o.OneOf, "|"), o.Type)}
			if o.Required {
				traits = append(traits, "required")
			}
			if o.Default != "" {
				traits = append(traits, "default "+o.Default)
			}
			if len(o.Aliases) > 0 {
				traits = append(traits, "also "+strings.Join(o.Aliases, ", "))
			}
			fmt.Fprintf(&b, "  %s (%s)\n      %s\n", o.Name, strings.Join(traits, "; "), o.Doc)
		}
		if first := map[connect.Kind]string{connect.KindSource: "topic", connect.KindSink: "topics"}[d.Kind]; first != "" && !common {
			fmt.Fprintf(&b, "  --all lists the options of every %s too, such as %s.\n", d.Kind, first)
		}
		b.WriteString("\n")
	}
	_, err := io.WriteString(w, strings.TrimSuffix(b.String(), "\n"))
	return err
}
