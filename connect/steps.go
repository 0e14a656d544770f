// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
)

// The stages at which a record can be rejected, named as in Kafka Connect's dead-letter headers.
const (
	atKey       = "KEY_CONVERTER"
	atValue     = "VALUE_CONVERTER"
	atTransform = "TRANSFORMATION"
	atSink      = "TASK_PUT"
	atSource    = "TASK_POLL"
	atBroker    = "KAFKA_PRODUCE"
)

// A stage is a converter or a transform of a connector.
type stage struct {
	option string // such as "transforms.mask"
	at     string
	class  string
	open   func(ctx context.Context) (Step, error)

	conceals func() (key, value []string) // nil unless the stage is a Concealer
}

// stageError wraps an error with the stage that caused it.
type stageError struct {
	stage *stage
	err   error
}

func (e *stageError) Error() string { return e.stage.option + ": " + e.err.Error() }
func (e *stageError) Unwrap() error { return e.err }

// Steps chains the connector's converters and transforms into one Step. The Step is not safe for concurrent use, and is
// valid until ctx ends.
func (c *Connector) Steps(ctx context.Context) (Step, error) {
	var steps []Step
	var of []*stage
	for i := range c.stages {
		s := &c.stages[i]
		step, err := s.open(ctx)
		if err != nil {
			return nil, &stageError{s, err}
		}
		if step != nil {
			steps, of = append(steps, step), append(of, s)
		}
	}
	return func(r *Record) (bool, error) {
		r.OriginalValue = r.Value
		defer func() { r.OriginalValue = nil }()
		for i, step := range steps {
			if keep, err := step(r); err != nil {
				return false, &stageError{of[i], err}
			} else if !keep {
				return false, nil
			}
		}
		return true, nil
	}, nil
}

// stages builds the connector's stages. Converters come first in a sink and last in a source.
func (b *builder) stages() {
	s, before := b.c.settings, len(b.problems)
	if n := len(s.Transforms) + len(s.Predicates); n > maxSteps {
		b.problems.Add("transforms", fmt.Errorf("there are %d transforms and predicates, and the limit is %d", n, maxSteps))
		return
	}
	predicates := map[string]Predicate{}
	for _, name := range s.Predicates {
		if value, _ := b.typed("predicates."+name, KindPredicate); value != nil {
			predicates[name] = value.(Predicate)
		}
	}
	var transforms []stage
	for _, name := range s.Transforms {
		transforms = append(transforms, b.transform("transforms."+name, predicates))
	}
	converters := slices.Concat(b.converter("key.converter", s.KeyConverter, atKey), b.converter("value.converter", s.ValueConverter, atValue))
	if b.c.stages = slices.Concat(transforms, converters); b.c.Sink != nil {
		b.c.stages = slices.Concat(converters, transforms)
	}
	if len(b.problems) > before {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	for _, s := range b.c.stages {
		_, err := s.open(ctx)
		b.problems.Add(s.option, err)
	}
}

// typed returns the struct of the plugin that the config key "<option>.type" names, or nil if there is no such plugin.
// The struct is filled from the options whose keys start with "<option>.".
func (b *builder) typed(option string, kind Kind) (value any, class string) {
	b.known = append(b.known, Option{Name: option + ".type"})
	return b.plugin(option, option+".type", b.config[option+".type"], kind)
}

func (b *builder) plugin(option, named, name string, kind Kind) (value any, class string) {
	p, err := b.plugins.Find(name, kind)
	if name == "" {
		err = errors.New("it is required")
	}
	if err != nil {
		b.problems.Add(named, err)
		b.known = append(b.known, Option{Name: option, Type: "MAP"}) // do not also report its options as unknown
		return nil, ""
	}
	return b.decode(option+".", p.Value), p.Class()
}

func (b *builder) converter(option, name, at string) []stage {
	if name == "" {
		return nil
	}
	value, class := b.plugin(option, option, name, KindConverter)
	sink := b.c.Sink != nil
	return []stage{{option, at, class, func(ctx context.Context) (Step, error) {
		if sink {
			return value.(Converter).Decoder(ctx, at == atKey)
		}
		return value.(Converter).Encoder(ctx, at == atKey)
	}, nil}}
}

// condition holds the options that every transform has.
type condition struct {
	Predicate string `connect:"predicate"`
	Negate    bool   `connect:"negate"`
}

func (b *builder) transform(option string, predicates map[string]Predicate) stage {
	value, class := b.typed(option, KindTransform)
	when := b.decode(option+".", condition{}).(condition)
	if when.Predicate != "" && !slices.Contains(b.c.settings.Predicates, when.Predicate) {
		b.problems.Add(option+".predicate", fmt.Errorf("%q is not among the predicates", when.Predicate))
	}
	var conceals func() (key, value []string)
	if c, ok := value.(Concealer); ok {
		conceals = sync.OnceValues(c.Conceals)
	}
	return stage{option, atTransform, class, func(context.Context) (Step, error) {
		step, err := value.(Transform).Step()
		if err != nil || step == nil || when.Predicate == "" {
			return step, err
		}
		test, err := predicates[when.Predicate].Test()
		return func(r *Record) (bool, error) {
			if test(r) == when.Negate {
				return true, nil
			}
			return step(r)
		}, err
	}, conceals}
}
