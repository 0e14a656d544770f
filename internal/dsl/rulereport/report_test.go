// SPDX-License-Identifier: Apache-2.0

package rulereport

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/dsl/rulebook"
)

func TestReportsOfInstancesAddUpInAnyOrder(t *testing.T) {
	rule := func(name string, offset, matches int64, read int, rejected *rulebook.Rejection, times ...int64) Rule {
		r := Rule{Read: read}
		r.Name, r.Offset, r.Matches, r.Dropped, r.Failures, r.Rejected = name, offset, matches, 2*matches, 3*matches, rejected
		for _, at := range times {
			r.Recent = append(r.Recent, Match{Time: at})
		}
		return r
	}
	no := &rulebook.Rejection{Reason: "an old instance lacks the condition"}
	a := Detection{Instances: 1, Rules: []Rule{rule("ahead", 5, 1, 1, nil, 9, 3), rule("disputed", 2, 0, 1, nil), rule("new", 7, 0, 1, nil)}}
	b := Detection{Instances: 1, Rules: []Rule{rule("ahead", 4, 10, 1, no, 6), rule("disputed", 2, 0, 1, no)}}
	want := Detection{Instances: 2, Rules: []Rule{rule("ahead", 5, 11, 1, nil, 9, 6, 3), rule("disputed", 2, 0, 2, no), rule("new", 7, 0, 1, nil)}}
	for _, pair := range [][2]Detection{{a, b}, {b, a}} {
		pair[0].Add(pair[1])
		if diff := cmp.Diff(want, pair[0]); diff != "" {
			t.Errorf("the sum (-want +got):\n%s", diff)
		}
	}
}
