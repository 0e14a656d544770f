// SPDX-License-Identifier: Apache-2.0

// Package conf holds the configs of topics, groups and the broker. Tables list each option with its names, type, bounds
// and default (table.go joins them). [Layers] resolves the effective value from the values set by clients and by the
// broker's own Config. [Topic] and [Group] hold the effective values as typed fields.
package conf
