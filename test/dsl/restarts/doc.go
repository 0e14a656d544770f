// SPDX-License-Identifier: Apache-2.0

// Package restarts tests that values of many Go types are unchanged after they pass through a repartition topic, a
// store and a restart.
package restarts
