// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/kafka/topicreader"
	"github.com/millrace/millrace/mirror/internal/ledger"
)

// A Status is the progress of a flow, according to its last commit on the target.
type Status struct {
	Source    string    `json:"source"`
	Target    string    `json:"target"`
	Owner     string    `json:"owner"`              // the active process, as host:pid:random; "" after a graceful stop
	Committed time.Time `json:"committed,omitzero"` // zero if the flow has never run
	Heartbeat time.Time `json:"heartbeat,omitzero"` // the time of the newest heartbeat copied to the target
	// SourceError is set if the request to the source failed. All lags are then unknown.
	SourceError string            `json:"source_error,omitempty"`
	Partitions  []PartitionStatus `json:"partitions"`
}

// A PartitionStatus is the progress of copying one partition.
type PartitionStatus struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Copy      string `json:"copy"`     // the topic on the target
	Position  int64  `json:"position"` // the source's next offset to copy
	// Lag is the number of offsets from Position to the source's last stable offset, or -1 if it is unknown.
	Lag     int64  `json:"lag"`
	Lost    int64  `json:"lost"`              // offsets that the source deleted before they were copied
	Resets  int64  `json:"resets"`            // how often the topic or its copy was truncated or recreated
	Problem string `json:"problem,omitempty"` // why copying is blocked
}

// ReadStatus reads the status of a flow from its clusters, whether or not the flow is running. It lists all partitions
// that the flow selects, including those that it has not begun to copy. It fails if the request to the target fails. If
// the source does not respond before ctx ends, ReadStatus returns only the data from the target.
func ReadStatus(ctx context.Context, flow Flow) (Status, error) {
	s, err := resolve(flow)
	if err != nil {
		return Status{}, fmt.Errorf("mirror %s: %w", flow, err)
	}
	f, err := openFlow(s, slog.New(slog.DiscardHandler))
	if err != nil {
		return Status{}, fmt.Errorf("mirror %s: %w", flow, err)
	}
	defer f.close()
	if err := f.positions.catchUp(ctx, topicreader.LastStable); err != nil {
		return Status{}, fmt.Errorf("mirror %s: %w", flow, err)
	}
	positions := &f.positions.state
	status := Status{Source: s.Source.Alias, Target: s.Target.Alias, Owner: positions.Owner, Committed: timeOf(positions.AliveMs)}
	status.Heartbeat = timeOf(positions.Of(ledger.Key{Topic: heartbeats}).Latest)
	source, starts, ends, err := f.sourceRanges(ctx)
	var keys []ledger.Key
	if err != nil {
		status.SourceError = err.Error()
		for key, p := range positions.Partitions {
			if p.Started && s.copies(key.Topic) {
				keys = append(keys, key)
			}
		}
	}
	for topic, t := range source.topics {
		for partition := range int32(len(t.leaders)) {
			keys = append(keys, ledger.Key{Topic: topic, Partition: partition})
		}
	}
	slices.SortFunc(keys, ledger.Key.Compare)
	status.Partitions = make([]PartitionStatus, len(keys))
	for i, key := range keys {
		p := positions.Of(key)
		if t, ok := source.topics[key.Topic]; ok && t.id != p.SourceID {
			p.Next = 0
		}
		status.Partitions[i] = PartitionStatus{key.Topic, key.Partition, s.copyName(key.Topic), p.Next, lag(p.Next, key, starts, ends), p.Lost, p.Resets, p.Problem}
	}
	return status, nil
}

// sourceRanges returns the topics that the flow copies, and where their partitions begin and end.
func (f *flow) sourceRanges(ctx context.Context) (l layout, starts, ends kadm.ListedOffsets, err error) {
	if l, err = f.source.layout(ctx); err != nil {
		return l, nil, nil, err
	}
	var topics []string
	for topic := range l.topics {
		if f.copies(topic) {
			topics = append(topics, topic)
		} else {
			delete(l.topics, topic)
		}
	}
	if len(topics) > 0 { // errors are ignored: the affected partitions get an unknown lag
		starts, _ = f.source.admin.ListStartOffsets(ctx, topics...)
		ends, _ = f.source.admin.ListCommittedOffsets(ctx, topics...)
	}
	return l, starts, ends, nil
}

func lag(next int64, key ledger.Key, starts, ends kadm.ListedOffsets) int64 {
	start, hasStart := starts.Lookup(key.Topic, key.Partition)
	end, hasEnd := ends.Lookup(key.Topic, key.Partition)
	if !hasStart || !hasEnd || start.Err != nil || end.Err != nil {
		return -1
	}
	return max(end.Offset-max(next, start.Offset), 0)
}

func timeOf(ms int64) time.Time {
	if ms <= 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}
