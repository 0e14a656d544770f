// SPDX-License-Identifier: Apache-2.0

// Package memory limits the memory that clients can make the broker hold: requests that are being read or handled,
// responses that are being sent, and pooled buffers for long frames.
package memory
