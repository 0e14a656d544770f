// SPDX-License-Identifier: Apache-2.0

// Package cep is complex event processing: it finds patterns in the events of a key, such as "three failed logins, then
// a successful one from another country, within ten minutes, and no password reset in between".
//
//	pattern := cep.Begin("failures", failed).Times(3).
//		NotFollowedBy("reset", reset).
//		FollowedBy("success", succeeded).
//		With(func(l Login, m cep.Match[Login]) bool {
//			last, _ := m.Last("failures")
//			return l.Country != last.Country
//		}).
//		Within(10 * time.Minute)
//	alerts := cep.Detect(logins.GroupByKey(), "takeover", pattern, toAlert)
//
// Patterns match as in Apache Flink's CEP library or, with [Pattern.Preferred], as in SQL's MATCH_RECOGNIZE. [Parse]
// reads a pattern from text, and [DetectFrom] reads patterns from a topic while the application runs.
package cep
