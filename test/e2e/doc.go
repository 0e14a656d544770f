// SPDX-License-Identifier: Apache-2.0

// Package e2e tests programs from outside, as processes and on real clusters: the README, the guides' services and containers,
// kills, and secured brokers. Its tests are of the integration tier, and run in the repository's root directory.
package e2e
