// SPDX-License-Identifier: Apache-2.0

package running

import (
	"encoding/json/v2"
	"strings"
	"testing"
)

func TestStatusShowsWhatIsMissing(t *testing.T) {
	var o Overview
	if err := json.Unmarshal([]byte(`{
		"instances": [{"address": "a:1", "state": "running", "lag": 7, "steps": [{"place": "count", "late": 2}], "tasks": [
			{"subTopology": "in", "partition": 0, "running": true, "lag": 7},
			{"subTopology": "in", "partition": 1, "running": true, "lagUnknown": true}]}],
		"silent": [{"address": "b:1", "error": "refused"}],
		"orphans": [{"subTopology": "in", "partition": 2, "owner": "b:1", "lag": 3732}, {"subTopology": "in", "partition": 3, "lag": 8}],
		"lagError": "no leader"}`), &o); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := o.write(&out); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{
		"a:1 - running 2 0 >=7", "b:1 - no response 1 - 3732", "in-1 a:1 input unreachable 0 unknown", "in-2 b:1 no live owner - 3732", "in-3 - no live owner - 8",
		"2 tasks without a live owner; lag since the last commit: 3740", "the lag is incomplete: no leader", "2 records of a:1 late",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the status lacks %q:\n%s", want, &out)
		}
	}
}
