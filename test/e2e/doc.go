// SPDX-License-Identifier: Apache-2.0

// Package e2e tests programs from the outside, as processes and on real clusters. It covers the README's program, the
// services and containers that the guides describe, killed processes, and secured brokers. Its tests belong to the
// integration tier and run in the repository's root directory.
package e2e
