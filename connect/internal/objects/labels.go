// SPDX-License-Identifier: Apache-2.0

package objects

import (
	"bytes"
	"encoding/json/jsontext"
)

// periods lists the labels of the time directories under a topic's directory, with their time layouts. A label is the
// part of a directory name before the "=", such as "year" in year=2024.
var periods = [...]struct{ label, layout string }{{"year", "2006"}, {"month", "01"}, {"day", "02"}, {"hour", "15"}}

// depth maps [fileopt.Layout].Folders to the number of periods in a path. With depth 0, the only label is "partition".
var depth = map[string]int{"month": 2, "day": 3, "hour": 4}

// Query engines turn each label into a column, which would hide a field of the same name. If a topic's rows have such a
// field, labelPrefix is prepended to the topic's labels, as in record_year=2024.
const labelPrefix = "record_"

// avoidFields lengthens the prefix of a topic's labels until no label hides a field of the row. The prefix never
// shrinks.
func (w *writer) avoidFields(topic string, row []byte) {
	for w.hidesField(w.prefixes[topic], row) {
		w.prefixes[topic] += labelPrefix
		w.task.Log.Warn("the directory names would hide a field, so they get a prefix", "topic", topic, "prefix", w.prefixes[topic])
	}
}

func (w *writer) hidesField(prefix string, row []byte) (hides bool) {
	used := periods[:depth[w.Folders]]
	_ = w.members.Each(row, func(name []byte, _ jsontext.Value) error { // a non-object has no fields
		if len(name) <= len(prefix) || !bytes.EqualFold(name[:len(prefix)], []byte(prefix)) {
			return nil
		}
		name = name[len(prefix):]
		hides = hides || len(used) == 0 && bytes.EqualFold(name, []byte("partition"))
		for _, p := range used {
			hides = hides || bytes.EqualFold(name, []byte(p.label))
		}
		return nil
	})
	return hides
}
