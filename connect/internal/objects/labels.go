// SPDX-License-Identifier: Apache-2.0

package objects

import (
	"bytes"
	"encoding/json/jsontext"
)

// periods are the labels of the folders below a topic's, as in year=2024, with the layouts of their values.
var periods = [...]struct{ label, layout string }{{"year", "2006"}, {"month", "01"}, {"day", "02"}, {"hour", "15"}}

// depth is the number of periods for the option folders. With 0, the one label is "partition".
var depth = map[string]int{"month": 2, "day": 3, "hour": 4}

// labelPrefix comes before the labels of a topic whose rows have a field that is named like one of them. Query engines
// make a column of each label, which would hide the field.
const labelPrefix = "record_"

// avoidFields lengthens the prefix of a topic's labels until none hides a field of the row. It never gets shorter again.
func (w *writer) avoidFields(topic string, row []byte) {
	for w.hidesField(w.prefixes[topic], row) {
		w.prefixes[topic] += labelPrefix
		w.task.Log.Warn("the directory names would hide a field, so they get a prefix", "topic", topic, "prefix", w.prefixes[topic])
	}
}

func (w *writer) hidesField(prefix string, row []byte) (hides bool) {
	used := periods[:depth[w.Folders]]
	_ = w.members.Each(row, func(name []byte, _ jsontext.Value) error { // what is no object has no fields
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
