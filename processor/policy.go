// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/plan"
)

// A Policy says what becomes of a record that fails: that cannot be decoded, at
// which a function of the program returns an error or panics, or that cannot be
// written. It is given for the application, in [Config], or for one step, by the
// step's method OnError. The zero value is [Fail].
//
// A step that fails loses the record alone: what other branches of the topology do
// with it they still do, and what was stored before stays. A record that a policy
// goes on without is counted, and logged.
type Policy struct{ p plan.Policy }

// Fail ends the processing with the error: see [Config.OnFailure].
func Fail() Policy { return Policy{} }

// Skip goes on without the record.
func Skip() Policy { return Policy{plan.Policy{Action: plan.Skip}} }

// DeadLetter goes on without the record, and writes the record that came in from the
// source, with its key, value and headers as they were, to a topic of dead letters.
// The headers of KIP-1034 tell what happened: __streams.errors.exception (the type of
// the error), .message, .stacktrace, .topic, .partition and .offset.
func DeadLetter(topic string) Policy {
	return Policy{plan.Policy{Action: plan.DeadLetter, Topic: topic}}
}

// Retry calls a function that has returned an error again, up to times times, first
// after backoff, which doubles with each try, up to 30 s; other records of the
// worker wait meanwhile. Then p decides. What such a function has sent on or stored
// before it failed is done again. Only functions that return errors are tried again
// (Try forms, Process): a panic, or a record that cannot be decoded, goes to p at once.
func (p Policy) Retry(times int, backoff time.Duration) Policy {
	p.p.Retries, p.p.BackoffMs = times, backoff.Milliseconds()
	return p
}

// RetryLater lays a record at which a function has returned an error aside in a store, and tries it again after each of the
// waits, by the time of day. If the last try fails, p decides. Records of other keys go on meanwhile; later records of the
// same key wait behind it.
//
//	orders.TryMapValues(charge).OnError(processor.DeadLetter("unpaid").RetryLater(time.Minute, time.Hour))
//
// It is a policy of one step, a Try form or a Process, whose input needs encodings. Elsewhere, and in [Config], it is an
// error. A panic goes to p at once. With [Policy.Retry], each try includes those quick ones.
func (p Policy) RetryLater(waits ...time.Duration) Policy {
	return p.later(func(l *plan.Later) { l.Waits = slices.Clone(waits) })
}

// Unordered lets the later records of a key overtake one that [Policy.RetryLater] has laid aside.
func (p Policy) Unordered() Policy {
	return p.later(func(l *plan.Later) { l.Unordered = true })
}

// StoredIn names the store of [Policy.RetryLater]. Without it the store is called "<name>-retries" for a step with a name,
// and "retries" for one without, which one step of a topology may use.
func (p Policy) StoredIn(store string) Policy {
	return p.later(func(l *plan.Later) { l.Store, l.Named = store, true })
}

// MaxWaiting limits the records that [Policy.RetryLater] keeps in one task; p decides about one more at once. Each takes up
// to about 100 bytes of memory and its key, beside Config.MemoryLimit. The default is 1,000,000.
func (p Policy) MaxWaiting(records int) Policy {
	return p.later(func(l *plan.Later) { l.Most = records })
}

// later returns p with a changed copy of its settings for later tries.
func (p Policy) later(change func(*plan.Later)) Policy {
	l := plan.Later{Most: 1_000_000}
	if p.p.Later != nil {
		l = *p.p.Later
	}
	change(&l)
	p.p.Later = &l
	return p
}

// Plan is the policy as the packages of this module read it.
func (p Policy) Plan() plan.Policy { return p.p }

// Policies are those of the application as the packages of this module read them.
func (c Config) Policies() plan.Policies {
	return plan.Policies{
		plan.Decoding: c.OnDecodeError.p, plan.Processing: c.OnProcessError.p, plan.Producing: c.OnProduceError.p,
	}
}
