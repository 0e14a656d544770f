// SPDX-License-Identifier: Apache-2.0

package topologies_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/state"
)

func TestAStoreBehindAChangedKeyIsRejectedWithSeveralPartitions(t *testing.T) {
	for name, tt := range map[string]struct {
		partitions                            int32
		repartitioned, perPartition, rejected bool
	}{
		"several partitions": {partitions: 2, rejected: true},
		"one partition":      {partitions: 1},
		"repartitioned":      {partitions: 2, repartitioned: true},
		"per partition":      {partitions: 2, perPartition: true},
	} {
		t.Run(name, func(t *testing.T) {
			c, top := newCluster(t), processor.NewTopology("app")
			s := from(top, "in").SelectKey(byValue)
			if tt.repartitioned {
				s = s.Repartition("r")
			}
			var store processor.StoreRef = processor.AddRows(top, state.KeyValue[string, string]("sums"))
			if tt.perPartition {
				store = processor.PerPartition(store)
			}
			s.ProcessValues("sum", (*processor.Context[string, string]).Forward, store)
			_, err := kadm.NewClient(c.client).CreateTopics(c.ctx, tt.partitions, 1, nil, "in")
			check(t, err)
			findings, err := top.Preflight(c.ctx, processor.Config{Brokers: []string{c.broker.Addr()}, Logger: c.log})
			check(t, err)
			fatal := slices.DeleteFunc(findings, func(f processor.Finding) bool { return !f.Fatal })
			if tt.rejected != (len(fatal) > 0) || tt.rejected && !strings.Contains(fatal[0].Problem, "call Repartition") {
				t.Errorf("fatal findings: %v", fatal)
			}
		})
	}
}
