// SPDX-License-Identifier: Apache-2.0

package streamstest

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit"
)

// Join turns off the rebalance delays of m's group on a single-broker cluster, and sends heartbeats until m has tasks.
func (m *Member) Join(t testing.TB, cl *kgo.Client) {
	t.Helper()
	_, err := cl.Request(t.Context(), &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: m.Group,
		Configs: []kmsg.AlterConfigsRequestResourceConfig{
			{Name: "streams.initial.rebalance.delay.ms", Value: new("0")}, {Name: "streams.assignment.interval.ms", Value: new("0")},
		},
	}}})
	if err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(testkit.Limit(time.Minute)); len(m.Tasks.ActiveTasks) == 0; {
		resp, err := m.Heartbeat().RequestWith(t.Context(), cl.SeedBrokers()[0])
		if err != nil || time.Now().After(end) {
			t.Fatalf("member %s gets no tasks: %+v, %v", m.ID, resp, err)
		}
		m.Obey(resp)
	}
}
