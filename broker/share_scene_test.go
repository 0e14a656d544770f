// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/broker/internal/share/sharetest"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// A workshop is a broker in a bubble with the topic "jobs", which the share group "workers" reads from its beginning.
type workshop struct {
	*broker.Broker
	t     *testing.T
	cfg   broker.Config
	disk  *vfs.CrashMem
	reg   *prometheus.Registry
	admin *client
	topic topicID
}

// inWorkshop runs test. props are configs of the broker: "name=value".
func inWorkshop(t *testing.T, test func(*workshop), props ...string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &workshop{t: t, cfg: broker.Config{Dir: "/d", OffsetsPartitions: 1, TransactionPartitions: 1}}
		for _, p := range append(props, "share.coordinator.state.topic.num.partitions=1") {
			name, value, _ := strings.Cut(p, "=")
			if err := w.cfg.Set(name, value); err != nil {
				t.Fatal(err)
			}
		}
		w.startOn(vfs.NewCrashMem())
		w.topic = mustCreate(w.admin, "jobs", 1, "retention.ms", "-1")
		w.set("share.auto.offset.reset", "earliest")
		test(w)
	})
}

func (w *workshop) startOn(disk *vfs.CrashMem) {
	if w.Broker != nil {
		_ = w.Close()
	}
	w.disk, w.reg = disk, prometheus.NewRegistry()
	w.cfg = w.cfg.On(disk)
	w.cfg.Metrics = w.reg
	w.Broker = open(w.t, w.cfg)
	w.admin = dial(w.t, w.Broker)
	synctest.Wait()
}

func (w *workshop) set(name, value string) {
	w.t.Helper()
	if r := do[*kmsg.IncrementalAlterConfigsResponse](w.admin, workersConfig(name, value)).Resources[0]; r.ErrorCode != 0 {
		w.t.Fatalf("set %s: %s", name, deref(r.ErrorMessage))
	}
}

func workersConfig(name, value string) *kmsg.IncrementalAlterConfigsRequest {
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
	}}}
}

// fill produces batches of some sizes.
func (w *workshop) fill(sizes ...int) {
	for _, n := range sizes {
		mustProduce(w.admin, "jobs", numbered("job", n)...)
	}
}

// stands checks the start offset and the lag of each share partition: "3+7".
func (w *workshop) stands(want ...string) {
	w.t.Helper()
	synctest.Wait()
	var got []string
	for _, t := range do[*kmsg.DescribeShareGroupOffsetsResponse](w.admin, withVersion((&sharetest.Member{Group: "workers"}).Offsets(), 1)).Groups[0].Topics {
		for _, p := range t.Partitions {
			got = append(got, fmt.Sprintf("%d%+d", p.StartOffset, p.Lag))
		}
	}
	if !slices.Equal(got, want) {
		w.t.Fatalf("start offsets and lags are %q, want %q", got, want)
	}
}

type worker struct {
	sharetest.Member
	*client
}

func (w *workshop) worker(id string) *worker {
	return &worker{sharetest.Member{Group: "workers", ID: id, Topic: "jobs", TopicID: w.topic}, dial(w.t, w.Broker)}
}

func (w *workshop) join(id string) *worker {
	w.t.Helper()
	m := w.worker(id)
	m.beats(nil)
	return m
}

func (m *worker) beats(want *kerr.Error) {
	m.t.Helper()
	resp := do[*kmsg.ShareGroupHeartbeatResponse](m.client, withVersion(m.Heartbeat(), 1))
	if m.Epoch = resp.MemberEpoch; !isCode(resp.ErrorCode, want) {
		m.t.Fatalf("heartbeat: %v, want %v", kerr.ErrorForCode(resp.ErrorCode), want)
	}
}

// gets fetches, waits up to a second, and checks the offsets and delivery counts, "0-2#1 5-5#2", or the error.
func (m *worker) gets(records int32, want string) {
	m.t.Helper()
	req := m.Fetch(records, "")
	req.MaxWaitMillis = 1000
	m.parks(req)(want)
}

// parks sends a fetch, and returns a function that checks its answer.
func (m *worker) parks(req *kmsg.ShareFetchRequest) func(want string) {
	id := m.send(withVersion(req, 2))
	synctest.Wait()
	return func(want string) {
		m.t.Helper()
		var got []string
		note := func(code int16) {
			if code != 0 {
				got = append(got, kerr.TypedErrorForCode(code).Message)
			}
		}
		resp := m.receive(req, id).(*kmsg.ShareFetchResponse)
		note(resp.ErrorCode)
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				note(p.ErrorCode)
				for _, r := range p.AcquiredRecords {
					got = append(got, fmt.Sprintf("%d-%d#%d", r.FirstOffset, r.LastOffset, r.DeliveryCount))
				}
			}
		}
		if got := strings.Join(got, " "); got != want {
			m.t.Fatalf("%s fetches %q, want %q", m.ID, got, want)
		}
	}
}

// waits is parks for a fetch with the patience of a minute.
func (m *worker) waits(minBytes int32) func(want string) {
	req := m.Fetch(500, "")
	req.MaxWaitMillis, req.MinBytes = 60_000, minBytes
	return m.parks(req)
}

func (m *worker) acks(acks string, want *kerr.Error) {
	m.t.Helper()
	p := do[*kmsg.ShareAcknowledgeResponse](m.client, withVersion(m.Acknowledge(acks), 2)).Topics[0].Partitions[0]
	if !isCode(p.ErrorCode, want) {
		m.t.Fatalf("%s acknowledges %s: %q, want %v", m.ID, acks, deref(p.ErrorMessage), want)
	}
}
