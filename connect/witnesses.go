// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/connect/internal/table"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/sys/parallel"
)

// A [Resumer] detects a recreated topic by its [Task.TopicID]. For topics without an id, the worker uses witnesses
// instead. A witness is a fingerprint of one record of a partition. If the partition's log no longer agrees with the
// witness, the topic was recreated. A partition's first witness is stored in the offsets topic before the sink's target
// receives any record of the partition.

const (
	// witnessInterval is how often the witness of a partition with new records is checked and replaced.
	witnessInterval = 30 * time.Second
	witnessTimeout  = time.Minute
	witnessesAtOnce = 16
)

func witnessPrefix(connector string) string { return "witness-" + string(encode(connector)) + ":" }

func witnessKey(connector string, p Partition) string {
	return fmt.Sprint(witnessPrefix(connector), p.Topic, ":", p.Number)
}

// A witnesses value tracks the witnesses for one run of a sink task.
type witnesses struct {
	w         *Worker
	connector string
	of        map[Partition]*witnessed // has only partitions without a topic id, and only if the sink is a Resumer
}

type witnessed struct {
	stored  topicidentity.Record
	next    int64 // the offset after the last fetched record
	renewed time.Time
}

// resume loads the witnesses of newly assigned partitions. It returns the partitions whose topic was recreated, after
// resetting their offsets in the target to the start.
func (ws *witnesses) resume(ctx context.Context, target Resumer, gained []Partition) (replaced []Partition, _ error) {
	var names []string
	for _, p := range gained {
		names = append(names, p.Topic)
		delete(ws.of, p)
	}
	topics, err := ws.w.cluster.Topics(ctx, slices.Compact(names)...)
	gained = slices.DeleteFunc(slices.Clone(gained), func(p Partition) bool {
		return topics[p.Topic].HasID() || p.Number >= topics[p.Topic].Partitions
	})
	if err != nil || len(gained) == 0 {
		return nil, err
	}
	if err := ws.load(ctx, gained); err != nil {
		return nil, err
	}
	if replaced, err = ws.refuted(ctx, gained); err != nil || len(replaced) == 0 {
		return nil, err
	}
	// Delete the target's offsets, and then set them to 0. If they were only deleted, the sink would resume at the
	// group's offsets, which may still refer to the old topic.
	for _, offset := range []int64{-1, 0} {
		offsets := map[Partition]int64{}
		for _, p := range replaced {
			offsets[p], ws.of[p].stored = offset, topicidentity.Record{}
		}
		if err := target.Move(ctx, offsets); err != nil {
			return nil, err
		}
	}
	return replaced, ws.w.forgetWitnesses(ctx, ws.connector, replaced)
}

func (ws *witnesses) load(ctx context.Context, parts []Partition) error {
	values, err := ws.w.offsets.Read(ctx, witnessPrefix(ws.connector))
	if err != nil {
		return err
	}
	for _, p := range parts {
		ws.of[p] = &witnessed{}
		if text := values[witnessKey(ws.connector, p)]; text != nil {
			if err := json.Unmarshal(text, &ws.of[p].stored); err != nil {
				return fmt.Errorf("record %s of topic %s: %w", witnessKey(ws.connector, p), ws.w.offsets.Topic, err)
			}
		}
	}
	return nil
}

// refuted returns the partitions whose logs contradict their witnesses.
func (ws *witnesses) refuted(ctx context.Context, parts []Partition) (refuted []Partition, _ error) {
	ctx, cancel := context.WithTimeout(ctx, witnessTimeout)
	defer cancel()
	refutes := make([]bool, len(parts))
	err := parallel.UntilError(ctx, len(parts), witnessesAtOnce, func(ctx context.Context, i int) error {
		w := ws.of[parts[i]].stored
		if w.IsZero() {
			return nil
		}
		found, err := ws.w.cluster.Find(ctx, kafkaio.Partition{Topic: parts[i].Topic, Num: parts[i].Number}, w.Offset)
		refutes[i] = found.Refutes(w)
		return err
	})
	for i, p := range parts {
		if refutes[i] {
			refuted = append(refuted, p)
		}
	}
	return refuted, err
}

// renew updates the witnesses before fetched records are written. It fails if a topic was recreated while the task ran.
// The task then restarts, and [witnesses.resume] resets the offsets.
func (ws *witnesses) renew(ctx context.Context, fetches kgo.Fetches) error {
	if len(ws.of) == 0 {
		return nil
	}
	fresh := map[Partition]topicidentity.Record{}
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		at := Partition{p.Topic, p.Partition}
		if seen := ws.of[at]; seen != nil && len(p.Records) > 0 {
			last := p.Records[len(p.Records)-1]
			if p.Records[0].Offset < seen.next || time.Since(seen.renewed) > witnessInterval {
				fresh[at] = topicidentity.OfFetched(last)
			}
			seen.next = last.Offset + 1
		}
	})
	refuted, err := ws.refuted(ctx, slices.Collect(maps.Keys(fresh)))
	if err != nil {
		return err
	}
	if len(refuted) > 0 {
		return fmt.Errorf("topic %s was deleted and created again", refuted[0].Topic)
	}
	var entries []table.Entry
	for p, w := range fresh {
		ws.of[p].stored, ws.of[p].renewed = w, time.Now()
		entries = append(entries, table.Entry{Key: witnessKey(ws.connector, p), Value: encode(w)})
	}
	return ws.w.offsets.Write(ctx, entries...)
}

// forgetWitnesses deletes a sink's witnesses for the given partitions.
func (w *Worker) forgetWitnesses(ctx context.Context, connector string, parts []Partition) error {
	stored, err := w.offsets.Read(ctx, witnessPrefix(connector))
	if err != nil {
		return err
	}
	var entries []table.Entry
	for _, p := range parts {
		if key := witnessKey(connector, p); stored[key] != nil {
			entries = append(entries, table.Entry{Key: key})
		}
	}
	return w.offsets.Write(ctx, entries...)
}
