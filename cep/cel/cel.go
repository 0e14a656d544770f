// SPDX-License-Identifier: Apache-2.0

// Package cel lets rules bring their own conditions, written in the Common Expression Language (https://cel.dev). It
// is a module of its own.
//
//	rules := cep.Rules[Payment]{Topic: "rules", Language: cel.Language[Payment]()}
//
// An expression has two variables:
//
//	event          the event, with the fields that its JSON has: event.amount > 500 && event.card.country != "DE"
//	match.STAGE    the list of the events that a stage has matched so far: event.amount > 10 * match.small.last().amount
//
// Beyond standard CEL, lists have first(), last() and sum(); integers and doubles can be mixed in comparisons and
// arithmetic; and there are CEL's extensions for math and strings, without replace, join and format. An expression
// cannot read the clock, and visits the keys of a map in ascending order. See docs/guide/rules.md.
package cel

import (
	"fmt"
	"reflect"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"

	"github.com/millrace/millrace/cep"
)

// Language returns the language for conditions on events of type T.
//
// It rejects an expression with an unknown field, with a wrong type, or with an estimated cost above 100,000 of CEL's
// units, which are about one per operation. If the cost depends on the size of the event or of the match, an evaluation
// fails when it reaches that limit. A condition that fails is not met, and the failure is counted with its rule.
func Language[T any]() cep.Language[T] {
	environment := sync.OnceValues(func() (*environment, error) { return newEnvironment(reflect.TypeFor[T]()) })
	return func(expression string) (cep.Condition[T], error) {
		env, err := environment()
		if err != nil {
			return cep.Condition[T]{}, err
		}
		program, stages, err := env.compile(expression)
		if err != nil {
			return cep.Condition[T]{}, err
		}
		met := func(event T, m cep.Match[T]) bool {
			return evaluate(program, expression, &variables[T]{env.shapes, event, m})
		}
		if len(stages) > 0 {
			return cep.IfSeen(met).Reading(stages...), nil
		}
		return cep.If(func(event T) bool { return met(event, cep.Match[T]{}) }), nil
	}
}

// evaluate runs a program. A failure is a panic with an error, which is how a condition reports it to package cep.
func evaluate(program cel.Program, expression string, vars cel.Activation) bool {
	result, _, err := program.Eval(vars)
	if err != nil {
		if strings.HasPrefix(err.Error(), "no such overload") {
			err = fmt.Errorf("%w: a value is null, or has another type than its operator needs", err)
		}
		panic(fmt.Errorf("%s: %w", expression, err))
	}
	met, ok := result.(types.Bool)
	if !ok {
		panic(fmt.Errorf("%s: the result has type %s, not bool", expression, result.Type().TypeName()))
	}
	return bool(met)
}

// The names of the variables.
const (
	eventVariable = "event"
	matchVariable = "match"
)

// variables holds the variables of one evaluation.
type variables[T any] struct {
	shapes *shapes
	event  T
	match  cep.Match[T]
}

// ResolveName implements [cel.Activation].
func (v *variables[T]) ResolveName(name string) (any, bool) {
	switch name {
	case eventVariable:
		return v.shapes.event.value(reflect.ValueOf(&v.event).Elem()), true
	case matchVariable:
		return stages(func(stage string) any { return v.shapes.NativeToValue(v.match.Of(stage)) }), true
	}
	return nil, false
}

// Parent implements [cel.Activation].
func (*variables[T]) Parent() cel.Activation { return nil }
