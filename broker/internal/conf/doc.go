// SPDX-License-Identifier: Apache-2.0

// Package conf holds the configs of topics, groups and the broker. Tables have each option with its
// names, type, bounds and default (table.go joins them). [Layers] finds the value that holds among those that
// clients and the broker's own Config have set. [Topic] and [Group] have the results by type.
package conf
