// SPDX-License-Identifier: Apache-2.0

// Package windows compares windowed operators with naive models while tasks crash. It checks the windows, their
// aggregates and when they are emitted.
package windows
