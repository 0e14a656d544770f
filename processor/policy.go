// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/opaque"
)

// A Policy decides what happens to a record that fails. A record fails if it cannot be decoded, if a function of the
// program returns an error or panics for it, or if it cannot be written. Set a policy for the application in [Config],
// or for one operator with its OnError method. The zero value is [Fail].
//
// A policy that skips a record skips it only in the failed operator. Other branches of the topology still process the
// record, and earlier writes to stores remain. Every skipped record is counted and logged.
type Policy struct{ policy }

type policy = opaque.Value[plan.Policy]

// Fail stops processing with the error. See [Config.OnFailure].
func Fail() Policy { return Policy{} }

// Skip continues without the record.
func Skip() Policy { return Policy{opaque.New(plan.Policy{Action: plan.Skip})} }

// DeadLetter continues without the record, and writes the original input record, with its key, value and headers, to a
// dead-letter topic. It adds the headers of KIP-1034: __streams.errors.exception (the type of the error), .message,
// .stacktrace, .topic, .partition and .offset.
func DeadLetter(topic string) Policy {
	return Policy{opaque.New(plan.Policy{Action: plan.DeadLetter, Topic: topic})}
}

// Retry returns a policy that calls a failed function again, at most the given number of times, and then applies p. The
// delay starts at backoff and doubles up to 30 s; the worker's other records wait meanwhile. Anything that the function
// forwarded or stored before it failed is repeated. Only returned errors are retried (in Try operators and Process). A
// panic or a decoding error goes to p at once.
func (p Policy) Retry(times int, backoff time.Duration) Policy {
	settings := opaque.In(&p)
	settings.Retries, settings.BackoffMs = times, backoff.Milliseconds()
	return p
}

// RetryLater stores a record at which a function has returned an error, and retries it after each of the waits, in
// wall-clock time. If the last attempt fails, p applies. Records of other keys continue meanwhile; later records of the
// same key queue behind the failed one.
//
//	orders.TryMapValues(charge).OnError(processor.DeadLetter("unpaid").RetryLater(time.Minute, time.Hour))
//
// RetryLater applies to a single Try operator or Process, whose input types need serdes. Using it on another operator
// or in [Config] is an error. A panic goes to p at once. Combined with [Policy.Retry], each attempt includes the
// immediate retries.
func (p Policy) RetryLater(waits ...time.Duration) Policy {
	return p.later(func(l *plan.Later) { l.Waits = slices.Clone(waits) })
}

// Unordered lets later records of a key overtake a record that [Policy.RetryLater] has stored.
func (p Policy) Unordered() Policy {
	return p.later(func(l *plan.Later) { l.Unordered = true })
}

// StoredIn names the store of [Policy.RetryLater]. Default: "<name>-retries" for a named operator, and "retries" for an
// unnamed one. Only one operator of a topology can use the name "retries".
func (p Policy) StoredIn(store string) Policy {
	return p.later(func(l *plan.Later) { l.Store, l.Named = store, true })
}

// MaxWaiting limits the number of records that [Policy.RetryLater] stores per task. Beyond the limit, p applies at
// once. Each stored record takes up to about 100 bytes of memory plus its key, outside Config.MemoryLimit. Default:
// 1,000,000.
func (p Policy) MaxWaiting(records int) Policy {
	return p.later(func(l *plan.Later) { l.Most = records })
}

// later returns p with a changed copy of its RetryLater settings.
func (p Policy) later(change func(*plan.Later)) Policy {
	settings, l := opaque.In(&p), plan.Later{Most: 1_000_000}
	if settings.Later != nil {
		l = *settings.Later
	}
	change(&l)
	settings.Later = &l
	return p
}
