// SPDX-License-Identifier: Apache-2.0

// Package windows tests windows, their emission and their aggregates against naive models, through crashes.
package windows
