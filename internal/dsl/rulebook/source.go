// SPDX-License-Identifier: Apache-2.0

package rulebook

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"

	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// Suffix is appended to the name of a detection to name its book.
const Suffix = "-rules"

// Add adds the source of a topic of rules and its book to a topology. The function compile returns the reason to reject
// a rule, or nil. The dialect must change whenever those verdicts may.
func Add(t *processor.Topology, detection, topic, dialect string, compile func(Source) error) *plan.Store {
	if err := topicdef.CheckName(topic); err != nil {
		plan.GraphOf(t).Fail(plan.Site(), "the rules of %q: %w", detection, err)
	}
	name, types := detection+Suffix, flow.TypesOf[string, string]()
	def := plan.GraphOf(t).AddStore(&plan.Store{
		Name: name, Site: plan.Site(), Prefetchers: plan.NoPrefetchers,
		Shown: &plan.Shown{Prefix: []byte(entryRows), Keys: serdeconv.Text(serde.String), Values: serdecore.Text{
			ToJSON: func(row []byte) (jsontext.Value, error) { return bytes.Clone(row), nil },
		}},
		Open: func(base statestore.BackingStore, o statestore.Options) statestore.Core {
			return openBook(name, dialect, compile, base, o)
		},
	})
	in := flow.Source(t, flow.Reading{Topic: topic, Types: types, Keys: serdeconv.Erase(keys), Values: serdeconv.Erase(serde.String), Rows: true})
	out := in.Then("rules", name, types, enter, def)
	in.Node.Global, in.Node.Log = true, true
	in.Node.Policy, out.Node.Policy = &plan.Policy{Action: plan.Skip}, &plan.Policy{Action: plan.Skip} // log, and go on
	return def
}

// keys reads a null key as an empty name, so that the book rejects the record with a reason.
var keys = serde.Serde[string]{
	Name: serde.String.Name, Append: serde.String.Append,
	Decode: func(src []byte) (string, error) { return string(src), nil },
	IsNull: func(name string) bool { return name == "" },
}

// enter builds the operator that enters records into the book.
func enter(env plan.Env, n *plan.Node, _ flow.Entry) flow.Entry {
	book := env.Store(n.Name).(*Book)
	return func(r flow.Record) error {
		name, raw := *r.Key.(*string), env.Current().Raw
		rejected, err := book.apply(name, raw.Value, r.Timestamp, raw.Offset)
		if rejected != nil && err == nil {
			_, err = env.Failed(n, plan.Processing, 0, fmt.Errorf("rule %q is rejected: %s", name, rejected.Reason))
		}
		return err
	}
}
