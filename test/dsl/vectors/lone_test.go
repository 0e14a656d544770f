// SPDX-License-Identifier: Apache-2.0

package vectors

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/testkit/joinmodel"
)

// A joinInput is a side of a join: 1 is the left one.
type joinInput struct {
	join *joinmodel.Model
	side int
}

// joinInputs gives, by topic, the inputs of the vectors' left and outer joins with a grace
// period.
func joinInputs(topology string, early bool, out func(key *string, value string, at int64)) map[string]joinInput {
	var j *joinmodel.Model
	switch topology {
	case "ss_left_grace":
		j = joinmodel.New("left", within(10, 10, 15), out)
	case "ss_left_asym":
		j = joinmodel.New("left", within(0, 10, 5), out)
	case "ss_outer_grace":
		j = joinmodel.New("outer", within(10, 10, 15), out)
	case "ss_outer_asym":
		j = joinmodel.New("outer", within(10, 0, 5), out)
	case "ss_three_way":
		second := joinmodel.New("outer", within(10, 10, 5), out)
		second.Format, second.Early = "<%s|%s>", early
		first := joinmodel.New("left", within(10, 10, 0), func(key *string, value string, at int64) {
			second.Process(1, key, &value, at)
		})
		return map[string]joinInput{"l": {first, 1}, "r": {first, 0}, "m": {second, 0}}
	default:
		return nil
	}
	j.Early = early
	return map[string]joinInput{"l": {j, 1}, "r": {j, 0}}
}

// joined is what the model makes of the script of v, nil if its topology has no such joins.
func (v *vector) joined(early bool) []vectorOutput {
	step, outs := 0, []vectorOutput{}
	inputs := joinInputs(v.TopologyID, early, func(key *string, value string, at int64) {
		outs = append(outs, outputOf(key, value, at, step))
	})
	if inputs == nil {
		return nil
	}
	for i, s := range v.Steps {
		if s.Pipe == nil {
			continue
		}
		step = i
		in := inputs[s.Pipe.Topic]
		in.join.Process(in.side, s.Pipe.Key, textOf(s.Pipe.Value), s.Pipe.TS)
	}
	return outs
}

// rightJoins replaces what v expects of left and outer joins with a grace period: Kafka
// Streams sends some lone results too early. The model that tells the right ones has to
// give those of Kafka Streams by the rule of Kafka Streams.
func (v *vector) rightJoins(t *testing.T) {
	t.Helper()
	early := v.joined(true)
	if early == nil {
		return
	}
	if diff := cmp.Diff(v.Outputs, early); diff != "" {
		t.Fatalf("the model of joins is wrong (-Kafka Streams +model):\n%s", diff)
	}
	if v.Outputs = v.joined(false); v.TopologyID == "ss_three_way" {
		v.Outputs = v.chained()
	}
}

// chained is joined for two joins in a row. The time of the second one is behind by as long as the first holds results back.
func (v *vector) chained() []vectorOutput {
	const delay = 11
	step, outs, now := 0, []vectorOutput{}, int64(0)
	second := joinmodel.New("outer", within(10, 10, 5), func(key *string, value string, at int64) {
		outs = append(outs, outputOf(key, value, at, step))
	})
	second.Format = "<%s|%s>"
	first := joinmodel.New("left", within(10, 10, 0), func(key *string, value string, at int64) {
		second.ProcessAt(max(now-delay, 0), 1, key, &value, at)
	})
	times := map[string]int64{} // of the topics
	for i, s := range v.Steps {
		if s.Pipe == nil {
			continue
		}
		in := s.Pipe.Topic
		step, times[in] = i, max(times[in], s.Pipe.TS)
		for now = 0; now <= times[in]; now++ {
			first.Advance(min(now, max(times["l"], times["r"])))
			second.Advance(now - delay)
		}
		if now = times[in]; in == "m" {
			second.ProcessAt(max(now-delay, 0), 0, s.Pipe.Key, textOf(s.Pipe.Value), s.Pipe.TS)
		} else {
			first.ProcessAt(now, map[string]int{"l": 1}[in], s.Pipe.Key, textOf(s.Pipe.Value), s.Pipe.TS)
		}
	}
	return outs
}

func outputOf(key *string, value string, at int64, step int) vectorOutput {
	o := vectorOutput{Topic: "out", Value: value, TS: at, AfterStep: step}
	if key != nil {
		o.Key = *key
	}
	return o
}

func textOf(value any) *string {
	if text, ok := value.(string); ok {
		return &text
	}
	return nil
}
