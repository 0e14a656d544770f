// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"github.com/millrace/millrace/internal/dsl/flow"
	"github.com/millrace/millrace/internal/dsl/retryqueue"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/pointers"
	"github.com/millrace/millrace/processor"
)

// OnError sets the error policy of the operator that produced this stream. The policy handles the records for which the
// operator's function returns an error or panics. Directly after [From], it handles the records that cannot be decoded.
// Default: the application's policy.
//
//	s.TryMapValues(parse).OnError(processor.DeadLetter("unparsed"))
func (s *KStream[K, V]) OnError(p processor.Policy) *KStream[K, V] {
	policy := plan.PolicyOf(&p)
	retryqueue.SetPolicy(plan.GraphOf(s.end().T), s.end().Node, &policy)
	return s
}

// An attempt is one task's instance of an operator whose function may fail. The field try calls the function and keeps
// its result, and the field send emits that result.
type attempt struct{ try, send func(flow.Record) error }

// tried adds an operator that runs an attempt for each record. Its error policy handles the errors of attempt.try.
func tried(s flow.Stream, op string, out flow.Types, build func(next flow.Entry) attempt) flow.Stream {
	end := s.Then(op, "", out, func(env plan.Env, n *plan.Node, next flow.Entry) flow.Entry {
		a := build(flow.Guard(env, n, next))
		return func(r flow.Record) error {
			for try := 1; ; try++ {
				err := a.try(r)
				if err == nil {
					return a.send(r)
				}
				if again, err := env.Failed(n, plan.Processing, try, err); !again {
					return err
				}
			}
		}
	})
	end.Node.Use.BorrowsHeaders = true
	retryqueue.Allow(s, end.Node)
	return end
}

// TryMap is [KStream.Map] for a function that may fail: see [KStream.OnError].
func (s *KStream[K, V]) TryMap[K2, V2 any](f func(K, V) (K2, V2, error)) *KStream[K2, V2] {
	out := tried(*s.end(), "map", flow.TypesOf[K2, V2](), func(next flow.Entry) attempt {
		key, value := new(K2), new(V2)
		return attempt{func(r flow.Record) (err error) {
			*key, *value, err = f(*r.Key.(*K), *r.Value.(*V))
			return err
		}, func(r flow.Record) error {
			r.Key, r.Value = key, value
			return next(r)
		}}
	})
	out.Rekeyed = true
	return streamAt[K2, V2](out)
}

// TryMapValues is [KStream.MapValues] for a function that may fail: see [KStream.OnError].
func (s *KStream[K, V]) TryMapValues[V2 any](f func(V) (V2, error)) *KStream[K, V2] {
	out := tried(*s.end(), "map-values", flow.TypesOf[K, V2](), func(next flow.Entry) attempt {
		value := new(V2)
		return attempt{func(r flow.Record) (err error) {
			*value, err = f(*r.Value.(*V))
			return err
		}, func(r flow.Record) error {
			r.Value = value
			return next(r)
		}}
	})
	out.Keys, out.Node.Use.DigestsValues = s.end().Keys, pointers.None(out.Value.Reflect())
	return streamAt[K, V2](out)
}

// TryFilter is [KStream.Filter] for a function that may fail: see [KStream.OnError].
func (s *KStream[K, V]) TryFilter(keep func(K, V) (bool, error)) *KStream[K, V] {
	return (*KStream[K, V])(flow.NewHandle(tryFilter(s.end(), func(r flow.Record) (bool, error) { return keep(*r.Key.(*K), *r.Value.(*V)) })))
}

// TryFlatMapValues is [KStream.FlatMapValues] for a function that may fail: see
// [KStream.OnError].
func (s *KStream[K, V]) TryFlatMapValues[V2 any](f func(V) ([]V2, error)) *KStream[K, V2] {
	out := tried(*s.end(), "flat-map-values", flow.TypesOf[K, V2](), func(next flow.Entry) attempt {
		var values []V2
		return attempt{func(r flow.Record) (err error) {
			values, err = f(*r.Value.(*V))
			return err
		}, func(r flow.Record) (err error) {
			value := values
			values = nil
			for i := 0; err == nil && i < len(value); i++ {
				r.Value = &value[i]
				err = next(r)
			}
			return err
		}}
	})
	out.Keys = s.end().Keys
	return streamAt[K, V2](out)
}

// TryForeach is [KStream.Foreach] for a function that may fail: see [OnError].
func (s *KStream[K, V]) TryForeach(do func(processor.Record[K, V]) error, options ...EndOption) {
	tryForeach(s.end(), func(r flow.Record) error { return do(flow.Typed[K, V](r)) }, gatherEnd(options))
}

func tryFilter(s *flow.Stream, keep func(flow.Record) (bool, error)) *flow.Stream {
	return new(tried(*s, "filter", s.Types, func(next flow.Entry) attempt {
		var kept bool
		return attempt{func(r flow.Record) (err error) {
			kept, err = keep(r)
			return err
		}, func(r flow.Record) error {
			if !kept {
				return nil
			}
			return next(r)
		}}
	}).Like(*s))
}

func tryForeach(s *flow.Stream, do flow.Entry, o endOptions) {
	out := s.Then("foreach", "", s.Types, func(env plan.Env, n *plan.Node, _ flow.Entry) flow.Entry {
		return unlessMuted(env, n, func(r flow.Record) error { return retry(env, n, do, r, do(r)) })
	})
	out.Node.Use.TakesHeaders, out.Node.SideEffects = true, true
	whenMuted(&out, discard)
	retryqueue.Allow(*s, out.Node)
	o.end(plan.GraphOf(s.T), out.Node)
}
