// SPDX-License-Identifier: Apache-2.0

package vectors

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/dsl/windowspec"
)

// A slidingModel is sliding windows by their definition: one ends with each record, and one starts just after it.
type slidingModel struct {
	size, grace, now int64
	topology         string
	records          map[string][]vectorRow
	rows             map[vectorRow]vectorRow // by key, start and end
}

func (m *slidingModel) closed(end int64) bool { return end+m.grace < m.now }

// result is what the topology makes of a window's values, given in order of arrival and each after a space.
func (m *slidingModel) result(values string) any {
	switch m.topology {
	case "sliding_count_g0", "sliding_count_g5":
		return float64(strings.Count(values, " "))
	case "sliding_aggregate":
		values = "^" + values
	}
	return strings.ReplaceAll(values, " ", "")
}

// add returns the rows that a record changes.
func (m *slidingModel) add(key, value string, at int64) (changed []vectorRow) {
	m.records[key] = append(m.records[key], vectorRow{Value: " " + value, TS: at})
	for _, of := range m.records[key] {
		for _, start := range []int64{max(0, of.TS-m.size), of.TS + 1} {
			place := vectorRow{Key: key, Start: start, End: start + m.size}
			row := concatenated(place, m.records[key], place.End)
			if row.Value == nil || m.closed(row.End) {
				continue
			}
			if row.Value = m.result(row.Value.(string)); m.rows[place] != row {
				m.rows[place], changed = row, append(changed, row)
			}
		}
	}
	return changed
}

// rightSliding replaces what v expects of sliding windows, if a record misses only some of its windows.
func (v *vector) rightSliding() {
	if !strings.Contains(v.TopologyID, "sliding") {
		return
	}
	spec := windowspec.Time(overlapping[v.TopologyID](v.numbers()))
	m := &slidingModel{
		size: spec.SizeMs(), grace: spec.GraceMs(), topology: v.TopologyID,
		records: map[string][]vectorRow{}, rows: map[vectorRow]vectorRow{},
	}
	outputs, partlyLate, emitted := []vectorOutput{}, false, map[vectorRow]bool{}
	var wall, nextScan int64
	for i, s := range v.Steps {
		p := s.Pipe
		if p == nil {
			wall += *s.Clock
			continue
		}
		if p.Key == nil || p.Value == nil || m.closed(p.TS+m.size) {
			continue
		}
		m.now = max(m.now, p.TS)
		partlyLate = partlyLate || m.closed(max(p.TS, m.size))
		value := p.Value.(string)
		if v.TopologyID == "cogroup_sliding" {
			value = cogroupMarks[p.Topic] + value
		}
		rows := m.add(*p.Key, value, p.TS)
		if strings.HasPrefix(v.TopologyID, "final_") {
			rows = nil
			if wall >= nextScan {
				nextScan = wall + v.config().EmitInterval.Milliseconds()
				rows = slices.DeleteFunc(slices.Collect(maps.Values(m.rows)), func(r vectorRow) bool { return !m.closed(r.End) || emitted[r] })
			}
		}
		for _, r := range rows {
			emitted[r] = true
			outputs = append(outputs, vectorOutput{Topic: "out", Key: r.Key, Value: r.Value, TS: r.TS, AfterStep: i, Headers: p.Headers, Window: &vectorWindow{r.Start, r.End}})
		}
	}
	if partlyLate || v.TopologyID == "cogroup_sliding" && v.behindAnother(m.grace) {
		v.Outputs, v.changesOnly, v.Stores["st"] = outputs, true, inStoreOrder(m.rows)
	}
}

func inStoreOrder(rows map[vectorRow]vectorRow) []vectorRow {
	return slices.SortedFunc(maps.Values(rows), func(a, b vectorRow) int {
		return cmp.Or(cmp.Compare(a.Key.(string), b.Key.(string)), cmp.Compare(a.Start, b.Start))
	})
}
