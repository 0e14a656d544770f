// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/encoding/storeformat"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/plan"
)

// At each start, the fields of the stored types are compared with the layout, a description of the application that is
// saved in a topic. A missing layout is normal if an old release or Kafka Streams ran the application before. But the
// layout topic may also have been deleted. To detect that, every commit carries a fingerprint (hash) of the fields.

// storedFields returns the encodings whose fields are known, by changelog and repartition topic. Each repartition topic
// has an entry, even if it is empty.
func storedFields(p *plan.Plan) map[string][]plan.EncodingDescription {
	all := p.RepartitionFields()
	for _, s := range p.StoreFields() {
		all[s.Changelog] = s.Encodings
	}
	return all
}

// fieldsFingerprint returns the hash of the fields of all stored types, or 0 if none has fields.
func fieldsFingerprint(p *plan.Plan) int64 {
	all := storedFields(p)
	maps.DeleteFunc(all, func(_ string, encodings []plan.EncodingDescription) bool { return len(encodings) == 0 })
	if len(all) == 0 {
		return 0
	}
	text, _ := json.Marshal(all) // plain values cannot fail
	return storeformat.Hash(string(text))
}

// checkLostLayout rejects a start without a layout if the latest commit has the fingerprint of other fields. Earlier
// commits do not count, because the last commit of an idle task may be from an old version of the program.
func (su *topicSetup) checkLostLayout(ctx context.Context, topics map[string]kafkaio.Topic) error {
	stored := storedFields(su.plan)
	if !slices.ContainsFunc(slices.Collect(maps.Keys(stored)), func(name string) bool { return topics[name].Partitions > 0 }) {
		return nil // a first start, or one after a reset
	}
	metadata, err := su.lastMetadata(ctx, topics)
	if err != nil {
		return fmt.Errorf("the fields of the stored types cannot be checked: %w", err)
	}
	if was := task.LatestFields(metadata); was == 0 || was == su.fingerprint {
		return nil
	}
	return fmt.Errorf("the fields of the stored types differ from those of the version that last processed records, and topic %s, which listed them, "+
		"is deleted or damaged, so a field could be lost unnoticed: start that version once, which lists them again, and then this one; "+
		"or, if no field that is needed was dropped, renamed or retyped, start once with OnStoreChange = RebuildStore", plan.LayoutTopic(su.plan.App))
}

// lastMetadata returns the metadata strings of the committed offsets. It adds their copies in the last record of each
// changelog whose types have fields. The copies survive a loss of the offsets and a change of the inputs.
func (su *topicSetup) lastMetadata(ctx context.Context, topics map[string]kafkaio.Topic) (metadata []string, err error) {
	var inputs, logs []kafkaio.Partition
	for _, sub := range su.plan.Subs {
		for _, name := range sub.Topics(nil) {
			inputs = append(inputs, kafkaio.Partitions(name, topics[name].Partitions)...)
		}
	}
	for _, s := range su.plan.StoreFields() {
		logs = append(logs, kafkaio.Partitions(s.Changelog, topics[s.Changelog].Partitions)...)
	}
	if len(inputs) > 0 {
		committed, err := su.cluster.LastCommitted(ctx, inputs)
		if err != nil {
			return nil, err
		}
		for _, at := range committed {
			metadata = append(metadata, at.Metadata)
		}
	}
	if len(logs) == 0 {
		return metadata, nil
	}
	ranges, err := su.cluster.Ranges(ctx, logs)
	if err != nil {
		return nil, err
	}
	for _, p := range logs {
		record, err := kafkaio.Last(ctx, su.cluster, p, topics[p.Topic].ID, ranges[p])
		if err != nil {
			return nil, err
		}
		if record == nil {
			continue
		}
		if h, ok := taskstore.CommitHeaderIn(record.Headers); ok {
			for _, in := range h.Inputs {
				metadata = append(metadata, in.Metadata)
			}
		}
	}
	return metadata, nil
}
