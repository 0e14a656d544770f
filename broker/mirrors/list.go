// SPDX-License-Identifier: Apache-2.0

package mirrors

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Topic is a mirror topic.
type Topic struct {
	Name       string      `json:"name"`
	State      State       `json:"state"`
	Source     string      `json:"source"`           // see [SourceConfig]
	Reason     string      `json:"reason,omitempty"` // see [ReasonConfig]
	Partitions []Partition `json:"partitions"`       // by index
}

// A Partition is a partition of a mirror topic, as its leader sees it.
type Partition struct {
	Index     int32     `json:"index"`
	End       int64     `json:"end"`              // high watermark of the copy; -1: no leader has responded
	SourceEnd int64     `json:"sourceEnd"`        // end offset of the source at the last contact; -1: no contact yet
	Contact   time.Time `json:"contact,omitzero"` // time of the source's last fetch response
	// DoneWith is Draining or Promoting once the partition has finished its work for that state.
	DoneWith State  `json:"doneWith,omitempty"`
	Problem  string `json:"problem,omitempty"` // why the partition makes no progress
}

// Lag returns the number of offsets by which the topic was behind its source at the last contact. It returns -1 if a
// partition has had no contact under its current leader.
func (t *Topic) Lag() (lag int64) {
	for _, p := range t.Partitions {
		if p.SourceEnd < 0 {
			return -1
		}
		lag += max(0, p.SourceEnd-p.End)
	}
	return lag
}

// Contact returns the oldest of the partitions' last contacts, or the zero time.
func (t *Topic) Contact() time.Time {
	if len(t.Partitions) == 0 {
		return time.Time{}
	}
	return slices.MinFunc(t.Partitions, func(a, b Partition) int { return a.Contact.Compare(b.Contact) }).Contact
}

// Problem returns why the topic is stopped, or the first problem of a partition, or "".
func (t *Topic) Problem() string {
	problem := t.Reason
	for _, p := range t.Partitions {
		problem = cmp.Or(problem, p.Problem)
	}
	return problem
}

// List returns the mirror topics among the named topics, or all mirror topics if none is named, sorted by name. It
// omits topics on which the client lacks DESCRIBE_CONFIGS.
func List(ctx context.Context, cl *kgo.Client, topics ...string) ([]Topic, error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	cluster, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	sizes := make(map[string]int)
	for _, t := range cluster.Topics {
		if t.Topic != nil && len(t.Partitions) > 0 {
			sizes[*t.Topic] = len(t.Partitions)
		}
	}
	responses, err := describeOnBrokers(ctx, cl, cluster.Brokers, slices.Collect(maps.Keys(sizes)))
	if err != nil {
		return nil, fmt.Errorf("describe mirror topics: %w", err)
	}
	found := make(map[string]Topic)
	for _, r := range responses {
		if err := merge(found, &r, sizes[r.ResourceName]); err != nil {
			return nil, fmt.Errorf("%s of topic %s: %w", StatusConfig, r.ResourceName, err)
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b Topic) int { return cmp.Compare(a.Name, b.Name) }), nil
}

// describeOnBrokers requests the mirror configs of the topics from every broker. It fails only if no broker responds.
func describeOnBrokers(ctx context.Context, cl *kgo.Client, brokers []kmsg.MetadataResponseBroker, topics []string) ([]kmsg.DescribeConfigsResponseResource, error) {
	responses, errs := make([][]kmsg.DescribeConfigsResponseResource, len(brokers)), make([]error, len(brokers))
	var wg sync.WaitGroup
	for i, b := range brokers {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, name := range topics {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name,
				ConfigNames: []string{StateConfig, SourceConfig, ReasonConfig, StatusConfig},
			})
		}
		wg.Go(func() {
			resp, err := req.RequestWith(ctx, cl.Broker(int(b.NodeID)))
			if errs[i] = err; err == nil {
				responses[i] = resp.Resources
			}
		})
	}
	wg.Wait()
	if !slices.Contains(errs, nil) {
		return nil, cmp.Or(errors.Join(errs...), errors.New("the cluster names no broker"))
	}
	return slices.Concat(responses...), nil
}

// merge adds one broker's description of a topic to the given map. size is the topic's partition count.
func merge(found map[string]Topic, r *kmsg.DescribeConfigsResponseResource, size int) error {
	configs := make(map[string]string)
	for _, c := range r.Configs {
		if c.Value != nil {
			configs[c.Name] = *c.Value
		}
	}
	if configs[StateConfig] == "" {
		return nil
	}
	t, ok := found[r.ResourceName]
	if !ok {
		t = Topic{Name: r.ResourceName, State: State(configs[StateConfig]), Source: configs[SourceConfig], Reason: configs[ReasonConfig]}
		for i := range int32(size) {
			t.Partitions = append(t.Partitions, Partition{Index: i, End: -1, SourceEnd: -1, Problem: fmt.Sprintf("no leader of partition %d responds", i)})
		}
		found[t.Name] = t
	}
	var led []Partition
	if err := json.Unmarshal([]byte(cmp.Or(configs[StatusConfig], "[]")), &led); err != nil {
		return err
	}
	for _, p := range led {
		if p.Index >= 0 && int(p.Index) < size {
			t.Partitions[p.Index] = p
		}
	}
	return nil
}
