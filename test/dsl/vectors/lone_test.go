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
		o := vectorOutput{Topic: "out", Value: value, TS: at, AfterStep: step}
		if key != nil {
			o.Key = *key
		}
		outs = append(outs, o)
	})
	if inputs == nil {
		return nil
	}
	for i, s := range v.Steps {
		if s.Pipe == nil {
			continue
		}
		step = i
		var value *string
		if text, ok := s.Pipe.Value.(string); ok {
			value = &text
		}
		in := inputs[s.Pipe.Topic]
		in.join.Process(in.side, s.Pipe.Key, value, s.Pipe.TS)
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
	v.Outputs = v.joined(false)
}
