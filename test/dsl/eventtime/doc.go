// SPDX-License-Identifier: Apache-2.0

// Package eventtime tests that results follow from the input alone. Random topologies run over random backlogs in a naive
// model, in the test driver and in the engine.
package eventtime
