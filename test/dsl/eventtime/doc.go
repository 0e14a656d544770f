// SPDX-License-Identifier: Apache-2.0

// Package eventtime tests that results depend only on the input. It runs random topologies over random input in three
// ways: in a naive model, in the test driver and in the engine.
package eventtime
