// SPDX-License-Identifier: Apache-2.0

package rules

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/dsl/rulebook"
	"github.com/millrace/millrace/internal/dsl/rulereport"
)

func newList(app *application) *cobra.Command {
	return &cobra.Command{
		Use: "list [NAME]", Short: "List the rules with their states and counts, or one rule's versions and recent matches", Args: cli.Args(cobra.MaximumNArgs(1)),
		Long: `List the rules with their states and counts, or one rule's versions and recent matches.

The counts are sums over all versions and instances, since each instance started.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			name := strings.Join(args, "")
			r, err := app.report(cmd.Context(), name)
			if err != nil {
				return err
			}
			if name != "" && len(r.Rules) == 0 {
				return fmt.Errorf("there is no rule %q", name)
			}
			return app.flags.Print(cmd.OutOrStdout(), r, r.write)
		},
	}
}

func (r report) write(w io.Writer) error {
	var below strings.Builder
	table := cli.NewTable("RULE", "STATE", "#VERSION", "FROM", "#MATCHES", "#DROPPED", "#FAILURES", "PATTERN")
	for _, rule := range r.Rules {
		version, from, pattern := "", "", ""
		if v := shown(rule); v != nil {
			version, from, pattern = fmt.Sprint(v.Version), timeText(v.From), v.Pattern
		}
		table.Row(rule.Name, rule.State, version, from, rule.Matches, rule.Dropped, rule.Failures, pattern)
		for _, note := range r.notes(rule) {
			fmt.Fprintf(&below, "\n%s: %s\n", cli.Clean(rule.Name), cleanLines(note))
		}
		writeDetails(&below, rule)
	}
	for _, s := range r.Silent {
		fmt.Fprintf(&below, "\nthe counts lack %s, which does not respond: %s\n", cli.Clean(cmp.Or(s.Address, s.Instance)), cli.Clean(s.Error))
	}
	if err := table.Write(w); err != nil {
		return err
	}
	_, err := io.WriteString(w, below.String())
	return err
}

// shown returns the version that holds, or else the last accepted one.
func shown(r rulereport.Rule) *rulebook.Version {
	if r.State == rulebook.Active {
		return r.Holds
	}
	return r.Latest
}

// notes returns what the author of a rule should know.
func (r report) notes(rule rulereport.Rule) (all []string) {
	if rule.Rejected != nil {
		all = append(all, fmt.Sprintf("the record of %s was rejected: %s", timeText(rule.Rejected.Timestamp), rule.Rejected.Reason))
	}
	if rule.Failures > 0 {
		all = append(all, rule.LastFailure)
	}
	if rule.MissedUntil != 0 {
		all = append(all, "a version arrived too late for events up to "+timeText(rule.MissedUntil))
	}
	if rule.Read < r.Instances {
		all = append(all, fmt.Sprintf("%d of %d instances have read the last record", rule.Read, r.Instances))
	}
	if rule.State == rulebook.Active && rule.Latest.Version != rule.Holds.Version {
		all = append(all, effect(rule.Latest))
	}
	return all
}

// effect says what a version does.
func effect(v *rulebook.Version) string {
	if v.Pattern == "" {
		return fmt.Sprintf("version %d ends the rule from %s", v.Version, timeText(v.From))
	}
	return fmt.Sprintf("version %d holds from %s", v.Version, timeText(v.From))
}

// writeDetails writes the versions and matches, which only the report on one rule has.
func writeDetails(b *strings.Builder, rule rulereport.Rule) {
	for _, v := range rule.History {
		fmt.Fprintf(b, "\n%s\n", effect(&v))
		lines := []string{v.Description, v.Pattern}
		for _, name := range slices.Sorted(maps.Keys(v.Conditions)) {
			lines = append(lines, name+"="+v.Conditions[name])
		}
		for _, line := range slices.DeleteFunc(lines, func(line string) bool { return line == "" }) {
			fmt.Fprintf(b, "  %s\n", cli.Clean(line))
		}
	}
	if len(rule.Recent) > 0 {
		table := cli.NewTable("MATCHED AT", "#VERSION", "KEY")
		for _, m := range rule.Recent {
			table.Row(timeText(m.Time), m.Version, string(m.Key))
		}
		b.WriteString("\n")
		_ = table.Write(b) // a strings.Builder does not fail
	}
}

func timeText(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z") }
