// SPDX-License-Identifier: Apache-2.0

package rig

import (
	"fmt"
	"html"
	"strings"
)

// A Panel is a group of bars with a common scale.
type Panel struct {
	Title string
	Bars  []Bar
}

// A Bar shows the CPU time per record of an engine and of its broker, in microseconds.
type Bar struct {
	Label          string
	Engine, Broker float64
	Note           string // follows the figure
}

// The layout of a chart, in pixels.
const (
	labelWidth  = 190
	barsWidth   = 110
	figureWidth = 140
	panelWidth  = labelWidth + barsWidth + figureWidth
	lineHeight  = 18
)

// Chart draws the panels as an SVG image, row by row.
func Chart(rows [][]Panel) string {
	var b strings.Builder
	text(&b, 8, 20, "bold", "CPU time per record, engine (blue) and broker (gray). Shorter is better.")
	y, columns := 30, 2 // the title needs the width of two panels
	for _, row := range rows {
		lines := 0
		for i, p := range row {
			p.draw(&b, i*panelWidth, y)
			lines = max(lines, len(p.Bars))
		}
		y, columns = y+(lines+2)*lineHeight, max(columns, len(row))
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="11">
<rect width="100%%" height="100%%" fill="white"/>
%s</svg>
`, columns*panelWidth, y, &b)
}

func (p Panel) draw(b *strings.Builder, x, y int) {
	longest := 1e-9 // avoids a division by zero
	for _, bar := range p.Bars {
		longest = max(longest, bar.Engine+bar.Broker)
	}
	text(b, x+8, y+lineHeight, "bold", p.Title)
	for i, bar := range p.Bars {
		left, top := float64(x+labelWidth), y+(i+1)*lineHeight+6
		text(b, x+8, top+11, "normal", bar.Label)
		for j, part := range []float64{bar.Engine, bar.Broker} {
			width := part / longest * barsWidth
			fmt.Fprintf(b, `<rect x="%.1f" y="%d" width="%.1f" height="14" fill="%s"/>`+"\n", left, top, width, []string{"#2b6cb0", "#a0aec0"}[j])
			left += width
		}
		text(b, int(left)+6, top+11, "normal", strings.TrimSpace(Figure(bar.Engine+bar.Broker)+" µs "+bar.Note))
	}
}

func text(b *strings.Builder, x, y int, weight, s string) {
	fmt.Fprintf(b, `<text x="%d" y="%d" font-weight="%s">%s</text>`+"\n", x, y, weight, html.EscapeString(s))
}
