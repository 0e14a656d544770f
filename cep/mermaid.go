// SPDX-License-Identifier: Apache-2.0

package cep

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/plan"
)

// Mermaid returns the pattern as a Mermaid flowchart, which GitHub and many editors render. A solid arrow is Next, a
// dotted arrow FollowedBy, and a thick arrow FollowedByAny.
func (p Pattern[T]) Mermaid() string {
	var d drawing
	d.line("flowchart LR")
	if tail := p.tail(); tail != "" {
		d.box(strings.TrimSpace(tail))
		drawStages(&d, p.stages)
		d.end()
		return d.String()
	}
	drawStages(&d, p.stages)
	return d.String()
}

// A drawing is a flowchart under construction.
type drawing struct {
	strings.Builder
	depth, ids int
}

func (d *drawing) line(format string, args ...any) {
	d.WriteString(strings.Repeat("  ", d.depth) + fmt.Sprintf(format, args...) + "\n")
}

func (d *drawing) id() string {
	d.ids++
	return fmt.Sprintf("s%d", d.ids)
}

// box opens a box with a title, and returns its id. The method end closes the box.
func (d *drawing) box(title string) string {
	id := d.id()
	d.line("subgraph %s[\"%s\"]", id, plan.MermaidText(title))
	d.depth++
	return id
}

func (d *drawing) end() {
	d.depth--
	d.line("end")
}

// drawStages draws a sequence of stages.
func drawStages[T any](d *drawing, stages []stage[T]) {
	var before string
	var none []string // the negations before the next stage
	for i := range stages {
		s := &stages[i]
		if s.not {
			none = append(none, "no "+s.title())
			continue
		}
		id := drawStage(d, s)
		if before != "" {
			d.arrow(before, s.how, none, id)
		}
		before, none = id, nil
	}
	if len(none) > 0 {
		d.arrow(before, relaxed, none, d.id()+"(( ))")
	}
}

func (d *drawing) arrow(from string, how contiguity, none []string, to string) {
	arrow := [...]string{strict: "-->", relaxed: "-.->", free: "==>"}[how]
	if len(none) > 0 {
		arrow += `|"` + plan.MermaidText(strings.Join(none, ", ")) + `"|`
	}
	d.line("%s %s %s", from, arrow, to)
}

func drawStage[T any](d *drawing, s *stage[T]) string {
	if s.among == nil {
		id := d.id()
		d.line("%s[\"%s\"]", id, plan.MermaidText(s.title()+s.modifiers()))
		return id
	}
	title := strings.TrimSpace(s.modifiers())
	if len(s.among) > 1 {
		title = strings.TrimSpace("one of " + title)
	}
	if title == "" {
		title = " "
	}
	id := d.box(title)
	for i := range s.among {
		if len(s.among) > 1 {
			d.box(" ")
		}
		drawStages(d, s.among[i].stages)
		if len(s.among) > 1 {
			d.end()
		}
	}
	d.end()
	return id
}
