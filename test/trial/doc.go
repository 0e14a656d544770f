// SPDX-License-Identifier: Apache-2.0

// Package trial tests trials of new versions against deployed applications.
package trial
