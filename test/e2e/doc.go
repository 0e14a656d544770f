// SPDX-License-Identifier: Apache-2.0

// Package e2e tests programs from the outside, as processes and on real clusters: the README, the guides' services and
// containers, kills, and secured brokers. Its tests belong to the integration tier and run in the repository's root
// directory.
package e2e
