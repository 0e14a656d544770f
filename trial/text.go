// SPDX-License-Identifier: Apache-2.0

package trial

import (
	"fmt"
	"strings"
	"text/tabwriter"
	"unicode"
)

// String returns the report as a table, followed by the examples, the notes and a verdict.
func (r Report) String() string {
	if r.Matches != nil {
		return r.ruleText()
	}
	var b strings.Builder
	fmt.Fprintf(&b, "Trial of %s over %d input records\n\n", r.Application, r.Records)
	r.writeTable(&b)
	var total Result
	skipped := 0
	for _, result := range r.Results {
		if result.writeDetails(&b); result.Skipped != "" {
			skipped++
		}
		total.Equal, total.Changed, total.Pending = total.Equal+result.Equal, total.Changed+result.Differences(), total.Pending+result.Pending
	}
	r.writeNotes(&b)
	fmt.Fprintf(&b, "\n%d of %d compared rows differ.", total.Changed, total.Equal+total.Changed)
	if total.Pending > 0 {
		fmt.Fprintf(&b, " Pending rows: %d.", total.Pending)
	}
	if skipped > 0 {
		fmt.Fprintf(&b, " Topics and stores not compared: %d.", skipped)
	}
	return b.String()
}

func (r Report) writeNotes(b *strings.Builder) {
	if len(r.Notes) > 0 {
		fmt.Fprintf(b, "\nNotes:\n  %s\n", strings.Join(r.Notes, "\n  "))
	}
}

func (r Report) writeTable(b *strings.Builder) {
	table := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(table, "RESULT\tROWS\tEQUAL\tCHANGED\tMISSING\tADDED\tPENDING\tOUTSIDE") // a strings.Builder does not fail
	for _, r := range r.Results {
		unit := "records"
		if r.ByKey {
			unit = "keys"
		}
		if r.Skipped == "" {
			_, _ = fmt.Fprintf(table, "%s\t%s\t%d\t%d\t%d\t%d\t%d\t%d\n", r.title(), unit, r.Equal, r.Changed, r.Missing, r.Added, r.Pending, r.Outside)
		}
	}
	_ = table.Flush()
}

func (r Result) title() string {
	if r.Store {
		return "store " + r.Name
	}
	return "topic " + r.Name
}

func (r Result) writeDetails(b *strings.Builder) {
	if r.Skipped != "" {
		fmt.Fprintf(b, "\n%s is not compared: %s\n", r.title(), r.Skipped)
	}
	if r.Duplicates > 0 {
		fmt.Fprintf(b, "\n%s has %d duplicates, which at-least-once allows\n", r.title(), r.Duplicates)
	}
	if len(r.Examples) > 0 {
		fmt.Fprintf(b, "\n%s:\n", r.title())
	}
	for _, d := range r.Examples {
		fmt.Fprintf(b, "  %s %s at %s\n", d.Kind, brief(d.Key, 0), timeText(d.Timestamp))
		same := 0
		for same < min(len(d.Deployed), len(d.New)) && d.Deployed[same] == d.New[same] {
			same++
		}
		if d.Deployed != nil {
			fmt.Fprintf(b, "    deployed  %s\n", brief(d.Deployed, same))
		}
		if d.New != nil {
			fmt.Fprintf(b, "    new       %s\n", brief(d.New, same))
		}
	}
}

// briefBytes is the most that the text shows of a key or value.
const briefBytes = 300

// brief shortens JSON to the part around an index, and replaces the characters that a terminal might obey.
func brief(json []byte, around int) string {
	from := 0
	if around >= briefBytes*2/3 {
		from = around - briefBytes/2
	}
	to := min(from+briefBytes, len(json))
	text := strings.Map(func(r rune) rune {
		if unicode.IsGraphic(r) {
			return r
		}
		return unicode.ReplacementChar
	}, string(json[from:to]))
	if from > 0 {
		text = "..." + text
	}
	if to < len(json) {
		text += "..."
	}
	return text
}
