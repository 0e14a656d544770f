// SPDX-License-Identifier: Apache-2.0

package main

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

func TestACopyWithALostOrRepeatedRecordDoesNotCount(t *testing.T) {
	addr := smoke(t).nodes[rig.Bundled].Addr
	for topic, numbers := range map[string][]int{"whole": {0, 1, 2}, "lost": {0, 2, 3}, "repeated": {0, 1, 1}} {
		s, err := openFeed(t.Context(), &copierSetup{from: addr, to: addr, file: filepath.Join(t.TempDir(), "lines")}, copyLoad{topic: topic, size: 100, partitions: 1})
		if err != nil {
			t.Fatal(err)
		}
		defer s.close()
		for _, n := range numbers {
			if err := s.source.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: s.appendValue(nil, n)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		s.fed = 3
		if err := s.check(t.Context(), func() error { return nil }); (err == nil) != (topic == "whole") {
			t.Errorf("check() of %v = %v", numbers, err)
		}
	}
}

func TestConnectReportSaysWhichTargetsAreMet(t *testing.T) {
	loads := copyLoads(mirrorPart, 1)
	rounds := func(micros ...time.Duration) (all []copyRound) {
		for _, us := range micros {
			all = append(all, copyRound{records: 1000, cpu: us * time.Millisecond, took: time.Second, memory: 100 << 20})
		}
		return all
	}
	r := &report{}
	results := &connectReport{measured: 3, runs: []copyRun{
		{"millrace mirror", false, loads[0], rounds(9), rounds(3, 1, 2)},
		{"millrace mirror", false, loads[1], rounds(9), rounds(5, 5, 5)},
		{"MirrorMaker 2", true, loads[0], rounds(90, 40), rounds(20, 30, 10)},
		{"MirrorMaker 2", true, loads[1], rounds(90, 40), rounds(20, 20, 20)},
	}}
	results.write(r)
	golden(t, "connect.md", r.markdown())
}

func TestAnUnknownPartOfTheGroupConnectIsRejected(t *testing.T) {
	b := &bench{parts: []string{"latency"}}
	if err := b.connect(t.Context(), &report{}); err == nil || !strings.Contains(err.Error(), `"latency"`) {
		t.Errorf("connect() = %v, want an error that names the part", err)
	}
}
