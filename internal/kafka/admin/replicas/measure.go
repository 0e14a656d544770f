// SPDX-License-Identifier: Apache-2.0

package replicas

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// measureTime bounds the wait for a broker that hangs, but that the controller has not fenced yet.
const measureTime = 5 * time.Second

// Measure queries the log directories of each live broker. It sets which brokers are cordoned, and the progress of
// reassignments. A broker that does not respond counts as not cordoned, and the sizes of its logs stay unknown.
func (s *State) Measure(ctx context.Context, cl *kgo.Client) {
	ctx, cancel := context.WithTimeout(ctx, measureTime)
	defer cancel()
	moving := s.Where((*Partition).Moving)
	dirs := make([][]kmsg.DescribeLogDirsResponseDir, len(s.Brokers))
	var asking sync.WaitGroup
	for i, b := range s.Brokers {
		if !b.Fenced {
			asking.Go(func() {
				if resp, err := logsOn(b.ID, moving).RequestWith(ctx, cl.Broker(int(b.ID))); err == nil {
					dirs[i] = resp.Dirs
				}
			})
		}
	}
	asking.Wait()

	type replica struct {
		topic             string
		partition, broker int32
	}
	sizes := make(map[replica]int64)
	for i := range s.Brokers {
		b := &s.Brokers[i]
		b.Cordoned = len(dirs[i]) > 0
		for _, d := range dirs[i] {
			b.Cordoned = b.Cordoned && d.IsCordoned
			for _, t := range d.Topics {
				for _, p := range t.Partitions {
					if !p.IsFuture {
						sizes[replica{t.Topic, p.Partition, b.ID}] = p.Size
					}
				}
			}
		}
	}
	for _, p := range moving {
		if whole, known := sizes[replica{p.Topic, p.Partition, p.Leader}]; known {
			p.Move.Copied, p.Move.Total = 0, whole*int64(len(p.Move.Adding))
			for _, id := range p.Move.Adding {
				p.Move.Copied += min(whole, sizes[replica{p.Topic, p.Partition, id}])
			}
		}
	}
}

// logsOn returns a DescribeLogDirs request for the partitions that have a replica on broker.
func logsOn(broker int32, partitions []*Partition) *kmsg.DescribeLogDirsRequest {
	topics := []kmsg.DescribeLogDirsRequestTopic{} // null would ask for all
	for _, p := range partitions {
		if !slices.Contains(p.Replicas, broker) {
			continue
		}
		if len(topics) == 0 || topics[len(topics)-1].Topic != p.Topic {
			topics = append(topics, kmsg.DescribeLogDirsRequestTopic{Topic: p.Topic})
		}
		last := &topics[len(topics)-1]
		last.Partitions = append(last.Partitions, p.Partition)
	}
	return &kmsg.DescribeLogDirsRequest{Topics: topics}
}
