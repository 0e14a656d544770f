// SPDX-License-Identifier: Apache-2.0

package trialrun

import (
	"context"
	"encoding/binary"
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/internal/statestore/keyenc"
	"github.com/millrace/millrace/trial"
)

// addSink adds the sink that writes the detector's matches as JSON. The graph must have been built, so that the sink
// stays its last node. Going through a topic makes the matches exact even if a task restarts.
func (t *ruleRun) addSink(graph *plan.Graph) (remove func()) {
	from := t.detector.Node
	t.sink = &plan.Node{Kind: plan.Sink, Op: "sink", Site: from.Site, Topic: graph.App + "-trial-matches"}
	t.sink.Make = func(env plan.Env, _ []any) (any, error) {
		out, keys := env.Output(t.sink), flow.NewEncoder(*from.Stores[0].Shown.Keys.Serde(), "key")
		return func(r flow.Record) error {
			key, err := keys.Encode(r.Key)
			if err != nil {
				return err
			}
			value, err := json.Marshal(r.Value.(plan.Wrapper).TracedValue(), eventOptions)
			if err != nil {
				return fmt.Errorf("the events of a match have no JSON: %w", err)
			}
			return out(key, value, r.Timestamp, nil)
		}, nil
	}
	graph.Add(t.sink, from).Topology = from.Topology
	return func() { graph.Nodes, from.Children = graph.Nodes[:t.sink.ID], from.Children[:len(from.Children)-1] }
}

// eventOptions write events as package serde does, and also those that are no valid JSON.
var eventOptions = json.JoinOptions(jsonv1.DefaultOptionsV1(), jsontext.EscapeForHTML(false), json.WithMarshalers(json.JoinMarshalers(
	json.MarshalFunc(func(m proto.Message) ([]byte, error) { return protojson.Marshal(m) }),
	json.MarshalToFunc(func(e *jsontext.Encoder, f float64) error {
		if math.IsNaN(f) || math.IsInf(f, 0) {
			return e.WriteToken(jsontext.String(strconv.FormatFloat(f, 'g', -1, 64)))
		}
		return e.WriteToken(jsontext.Float(f))
	}),
)))

// readMatches moves the new matches from the sink's topic to the rows, which sort them by time and key. A match of the
// finishing run is pending unless an event of the input has completed it.
func (t *ruleRun) readMatches(ctx context.Context, finishing bool) error {
	topics, err := t.private.AllTopics(ctx)
	if err != nil {
		return err
	}
	topic := topics[t.sink.Topic]
	ends, err := t.private.Settled(ctx, kafkaio.Partitions(t.sink.Topic, topic.Partitions), nil)
	if err != nil {
		return err
	}
	delayed := slices.ContainsFunc(t.flows.causesOf(t.detector.Node.Parents), func(n *plan.Node) bool { return n.DelayMs > 0 })
	var writes statestore.Writes
	for p, end := range ends {
		err := kafkaio.Each(ctx, t.private.Read(p, topic.ID, t.read[p.Num], end.Offset), func(record *plan.Raw) error {
			var found struct {
				TimedOut bool          `json:"timedOut"`
				Events   []trial.Event `json:"events"`
			}
			if err := json.Unmarshal(record.Value, &found); err != nil || found.TimedOut {
				return err
			}
			if finishing && (delayed || record.Timestamp > found.Events[len(found.Events)-1].Timestamp) {
				t.matches.Pending++
				return nil
			}
			return t.addMatch(&writes, record, found.Events)
		})
		if t.read[p.Num] = end.Offset; err != nil {
			return err
		}
	}
	return t.rows.Apply(&writes, statestore.Header{})
}

func (t *ruleRun) addMatch(writes *statestore.Writes, record *plan.Raw, events []trial.Event) error {
	row, err := json.Marshal(trial.Match{Key: t.detector.Key(record.Key), Timestamp: record.Timestamp, Events: events})
	if err != nil {
		return err
	}
	t.matches.Count++ // the matches of one key are read in order
	writes.Put(binary.BigEndian.AppendUint64(keyenc.AppendEscaped(keyenc.AppendTime(nil, record.Timestamp), record.Key), uint64(t.matches.Count)), row)
	if writes.Bytes() < 4<<20 {
		return nil
	}
	defer writes.Reset()
	return t.rows.Apply(writes, statestore.Header{})
}

const matchExamples = 10

// listMatches keeps the first matches as examples, and passes all to OnMatch.
func (t *ruleRun) listMatches(ctx context.Context) (err error) {
	rows, err := t.rows.Iterate(nil, nil, statestore.Forward)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, rows.Err(), rows.Close()) }()
	for err == nil && (t.OnMatch != nil || len(t.matches.Examples) < matchExamples) && rows.Next() {
		var m trial.Match
		if err := errors.Join(ctx.Err(), json.Unmarshal(rows.Value(), &m)); err != nil {
			return err
		}
		if len(t.matches.Examples) < matchExamples {
			t.matches.Examples = append(t.matches.Examples, m)
		}
		if t.OnMatch != nil {
			err = t.OnMatch(m)
		}
	}
	return err
}
