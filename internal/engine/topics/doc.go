// SPDX-License-Identifier: Apache-2.0

// Package topics makes and checks the topics of an application: those that it reads must fit each other, its
// own are created with what their records need, and what an operator should know becomes a [Finding].
// A [Set] is what a running application goes by.
package topics
