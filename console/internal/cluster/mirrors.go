// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/console/internal/reply"
)

// A Heartbeat is the newest heartbeat that a mirror has written to a topic for one flow. As in MirrorMaker 2, a flow is
// the replication from one cluster to another.
type Heartbeat struct {
	Topic  string `json:"topic"`
	Source string `json:"source"`
	Target string `json:"target"`
	Time   int64  `json:"time"`   // ms since the Unix epoch, by the clock of the mirror
	Age    int64  `json:"age_ms"` // by the clock of the console
}

// heartbeats caches what earlier requests have read from the heartbeat topics. A read covers only the end of a topic,
// so without the cache a stopped flow would disappear once other flows had written enough heartbeats.
type heartbeats struct {
	mu     sync.Mutex
	topics map[kadm.TopicID]*beats
}

type beats struct {
	next   map[int32]int64      // offsets to read
	newest map[string]Heartbeat // by key
}

// heartbeatsBack is the maximum number of records read from a partition: about one day of one flow's heartbeats.
const heartbeatsBack = 100_000

// Mirrors lists the flows that have heartbeats in the cluster.
func (c *Cluster) Mirrors(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := withBrokerTimeout(r)
	defer cancel()
	all, err := c.newestHeartbeats(ctx)
	if err != nil {
		reply.Fail(w, problemOf(err))
		return
	}
	slices.SortFunc(all, func(a, b Heartbeat) int {
		return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Target, b.Target), cmp.Compare(a.Topic, b.Topic))
	})
	for i := range all {
		all[i].Age = max(time.Now().UnixMilli()-all[i].Time, 0)
	}
	reply.JSON(w, Page[Heartbeat]{len(all), all[:min(len(all), maxItems)]})
}

func (c *Cluster) newestHeartbeats(ctx context.Context) ([]Heartbeat, error) {
	topics, err := c.adm.ListTopics(ctx)
	if err != nil {
		return nil, err
	}
	known := &c.heartbeats
	known.mu.Lock()
	defer known.mu.Unlock()
	all, kept := []Heartbeat{}, map[kadm.TopicID]*beats{}
	for name, t := range topics {
		if !isHeartbeats(name) {
			continue
		}
		b := known.topics[t.ID]
		if b == nil || t.ID == (kadm.TopicID{}) { // old brokers have no ids
			b = &beats{next: map[int32]int64{}, newest: map[string]Heartbeat{}}
		}
		if err := c.readHeartbeats(ctx, name, b); err != nil {
			return nil, err
		}
		kept[t.ID], all = b, slices.AppendSeq(all, maps.Values(b.newest))
	}
	known.topics = kept
	return all, nil
}

// isHeartbeats reports whether a topic is "heartbeats" or a copy, such as "west.heartbeats" or "west_heartbeats".
func isHeartbeats(topic string) bool {
	prefix, ok := strings.CutSuffix(topic, "heartbeats")
	return ok && (prefix == "" || strings.ContainsAny(prefix[len(prefix)-1:], "._-"))
}

func (c *Cluster) readHeartbeats(ctx context.Context, topic string, b *beats) error {
	d, err := c.describe(ctx, topic)
	if err != nil {
		return err
	}
	spans := map[int32]span{}
	for _, p := range d.Partitions {
		if from := max(p.Start, p.Stable-heartbeatsBack, b.next[p.Partition]); from < p.Stable {
			spans[p.Partition] = span{from, p.Stable}
		}
	}
	if len(spans) == 0 {
		return nil
	}
	return c.read(ctx, topic, spans, func(r *kgo.Record) {
		b.next[r.Partition] = r.Offset + 1
		if h, ok := heartbeatOf(r); ok && h.Time > b.newest[string(r.Key)].Time {
			b.newest[string(r.Key)] = h
		}
	})
}

// heartbeatOf decodes a record in the format of MirrorMaker 2 (Heartbeat.java), and reports whether it is valid. The
// record's layout is:
//
//	key:   source alias (string), target alias (string)
//	value: version (int16), timestamp (int64)
func heartbeatOf(r *kgo.Record) (Heartbeat, bool) {
	key, value := kbin.Reader{Src: r.Key}, kbin.Reader{Src: r.Value}
	h := Heartbeat{Topic: r.Topic, Source: strings.ToValidUTF8(key.String(), "?"), Target: strings.ToValidUTF8(key.String(), "?")}
	version := value.Int16()
	h.Time = value.Int64()
	return h, version == 0 && key.Ok() && value.Ok() && len(key.Src)+len(value.Src) == 0
}
