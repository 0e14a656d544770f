// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/millrace/internal/running"
)

func overview(t *testing.T, text string) *running.Overview {
	t.Helper()
	var o running.Overview
	if err := json.Unmarshal([]byte(text), &o); err != nil {
		t.Fatal(err)
	}
	return &o
}

func TestAnApplicationIsJudgedByWhatHappensNow(t *testing.T) {
	const well = `{"instances":[{"application":"shop","address":"a:1","time":1000000,"tasks":[{"subTopology":"in","streamTime":1000000,"running":true}]}]}`
	dropped := func(reason, failed, count string) string {
		return `{"instances":[{"application":"shop","address":"a:1","time":1000000,"deadLetters":["bad"],"steps":[{"place":"x.go:1","dropped":[{"reason":"` +
			reason + `","failed":` + failed + `,"count":` + count + `}]}]}]}`
	}
	waiting := func(since string) string {
		return strings.Replace(well, `"tasks"`, `"watermarks":[{"topic":"by","heldBy":"in-3","since":`+since+`}],"tasks"`, 1)
	}
	for _, test := range []struct {
		name, before, now string
		what, remedy      string // "": nothing is wrong
		past              bool
	}{
		{"all is well", well, well, "", "", false},
		{"a record dated ahead", well, strings.Replace(well, `"streamTime":1000000`, `"streamTime":1042000`, 1), "the stream time of task in-0 is 42s ahead of the wall clock", "--max-ahead", false},
		{"a watermark that moves", well, waiting("999000"), "", "", false},
		{"one that stands still", well, waiting("958000"), "partition in-3 has held their watermark back for 42s", "paused", false},
		{"a stall", well, strings.Replace(well, `"tasks"`, `"stall":"its commit waits","tasks"`, 1), "instance a:1 is stalled: its commit waits", "millrace brokers list", false},
		{"late records", dropped("late", "false", "5"), dropped("late", "false", "35"), "30 records dropped at instance a:1: late, by x.go:1", "grace period", false},
		{"late records of yesterday", dropped("late", "false", "35"), dropped("late", "false", "35"), "35 records dropped", "grace period", true},
		{"failures", well, dropped("failed: process", "true", "1"), "1 record dropped", "millrace consume bad --offset -1", false},
		{"another token", well, strings.TrimSuffix(well, "}") + `,"silent":[{"address":"b:1","error":"it refuses the token of this one"}]}`, "instance b:1 does not respond", "the same token", false},
		{"a dead instance", well, strings.TrimSuffix(well, "}") + `,"silent":[{"address":"b:1","error":"connection refused"}]}`, "instance b:1 does not respond", "millrace groups remove-member shop", false},
	} {
		got := diagnoseApplication(overview(t, test.before), overview(t, test.now))
		if test.what == "" && len(got) > 0 ||
			test.what != "" && (len(got) != 1 || !strings.Contains(got[0].Problem, test.what) || !strings.Contains(got[0].Remedy, test.remedy) || got[0].Past != test.past) {
			t.Errorf("%s: %+v, want %q with %q", test.name, got, test.what, test.remedy)
		}
	}
}
