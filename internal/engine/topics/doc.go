// SPDX-License-Identifier: Apache-2.0

// Package topics creates and checks the topics of an application. It checks that input topics whose records are joined
// or aggregated together are co-partitioned, and creates the internal topics with the configs that they need. Each
// problem is reported as a [Finding]. A [Set] is the snapshot of the topics that a running application uses.
package topics
