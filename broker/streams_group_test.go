// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/testkit/streamstest"
)

// streamsConfig returns a config whose streams groups assign without delay, with further group.streams.* properties.
func streamsConfig(t *testing.T, properties ...string) (cfg broker.Config) {
	properties = append(properties, "initial.rebalance.delay.ms", "0", "assignment.interval.ms", "0")
	for i := 0; i < len(properties); i += 2 {
		if err := cfg.Set("group.streams."+properties[i], properties[i+1]); err != nil {
			t.Fatal(err)
		}
	}
	return cfg
}

func describeStreams(c *client, group string) kmsg.StreamsGroupDescribeResponseGroup {
	return do[*kmsg.StreamsGroupDescribeResponse](c, &kmsg.StreamsGroupDescribeRequest{Groups: []string{group}}).Groups[0]
}

// streamsBeat sends a heartbeat, and returns the texts of its answer.
func streamsBeat(c *client, m *streamstest.Member) string {
	resp := do[*kmsg.StreamsGroupHeartbeatResponse](c, m.Heartbeat())
	m.Obey(resp)
	if len(resp.Status) > 0 {
		return resp.Status[0].StatusDetail
	}
	return deref(resp.ErrorMessage)
}

func TestStreamsGroupCreatesTopicsWithTheRightsOfItsMember(t *testing.T) {
	var mayCreate atomic.Bool
	cfg := streamsConfig(t)
	cfg.Listen = "127.0.0.1:0"
	cfg.Authorizer = func(a broker.Access) bool { return a.Operation != kmsg.ACLOperationCreate || mayCreate.Load() }
	b := open(t, cfg)
	mustCreate(dial(t, b), "lines", 2)
	conn, err := net.Dial("tcp", b.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c, m := &client{t: t, nc: conn}, streamstest.NewMember("app", "a", "lines")
	awaitGroups(c)
	for range 2 {
		if got := streamsBeat(c, m); !strings.Contains(got, `needs Create on Topic "app-counts-changelog"`) {
			t.Fatalf("status = %q, want the refusal", got)
		}
	}
	mayCreate.Store(true)
	streamsBeat(c, m)
	if got := streamsBeat(c, m); len(m.Tasks.ActiveTasks) != 2 {
		t.Errorf("tasks = %v with the status %q, want both subtopologies", m.Tasks.ActiveTasks, got)
	}
}

func TestStreamsGroupHasMetrics(t *testing.T) {
	cfg, registry := streamsConfig(t), prometheus.NewRegistry()
	cfg.Metrics = registry
	c, m := dial(t, open(t, cfg)), streamstest.NewMember("app", "a", "lines")
	awaitGroups(c)
	mustCreate(c, "lines", 1)
	mustProduce(c, "lines", "a", "b", "c")
	streamsBeat(c, m)
	streamsBeat(c, m)
	do[*kmsg.OffsetCommitResponse](c, &kmsg.OffsetCommitRequest{
		Version: 9, Group: m.Group, MemberID: m.ID, Generation: m.Epoch,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "lines", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}}},
	})
	page := httptest.NewRecorder()
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/", nil))
	for _, want := range []string{`groups{state="Stable",type="streams"} 1`, `group_lag{group="app",topic="lines"} 2`} {
		if !strings.Contains(page.Body.String(), want) {
			t.Errorf("the metrics lack %s", want)
		}
	}
}

func TestStreamsSessionMustOutlastAHeartbeat(t *testing.T) {
	_, err := broker.Open(t.Context(), streamsConfig(t, "session.timeout.ms", "5000"))
	if err == nil || !strings.Contains(err.Error(), "streams.heartbeat.interval.ms") {
		t.Errorf("Open = %v, want an error that names the heartbeat interval", err)
	}
}
