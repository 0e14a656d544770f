// SPDX-License-Identifier: Apache-2.0

// Package ending decides when an application has reached the end of a bounded input, and how it finishes.
//
// All instances follow one [Run], which has the end of each input and the current step. Each task does the step, and
// commits a [Mark] with its offsets. Once the marks show that all tasks have settled and the repartition topics are
// drained, any instance moves the run to the next step:
//
//	Reading    the tasks read their inputs up to the ends
//	Settling   event time is final, and the tasks emit the results that are due by then
//	2, 3, ...  only if the run finishes: the operators emit the results that they still hold, see [Finishes]
//
// The package has no clock and does no I/O. docs/internals/decisions/run-to-the-end.md explains the design.
package ending
