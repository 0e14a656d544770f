// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/encoding/subjects"
	"github.com/millrace/millrace/registry/internal/policy"
)

// inherits reports whether a request asks for the effective config or mode. A subject that has none of its own inherits
// it from its context or from the global settings.
func (c *call) inherits() bool { return c.path["{subject}"] == "" || c.flag("defaultToGlobal") }

func getConfig(c *call) (any, error) {
	if c.inherits() {
		return c.ConfigFor(c.scope()), nil
	}
	if config := c.OwnConfig(c.scope()); config != nil {
		return config, nil
	}
	return nil, policy.Errorf(policy.NoConfig, "Subject '%s' has no config of its own: add ?defaultToGlobal=true for the effective one", c.scope())
}

func putConfig(c *call) (any, error) {
	var update subjects.Config
	c.decode(&update)
	// Log only the names of the settings, because values such as metadata may be sensitive.
	c.facts = []any{"settings", slices.Sorted(maps.Keys(update))}
	if level := update["compatibility"]; level != nil {
		c.facts = append(c.facts, "compatibility", strings.Trim(string(level), `"`))
	}
	return update, c.UpdateConfig(c.scope(), update)
}

func deleteConfig(c *call) (any, error) {
	before, err := getConfig(c)
	if err != nil {
		return nil, policy.NoSubject(c.scope())
	}
	return before, c.DeleteConfig(c.scope())
}

type mode struct {
	Mode string `json:"mode"`
}

func getMode(c *call) (any, error) {
	if !c.inherits() && c.Mode(c.scope()) == "" {
		return nil, policy.Errorf(policy.NoMode, "Subject '%s' has no mode of its own: add ?defaultToGlobal=true for the effective one", c.scope())
	}
	return mode{c.ModeFor(c.scope())}, nil
}

func putMode(c *call) (any, error) {
	var m mode
	c.decode(&m)
	m.Mode = strings.ToUpper(m.Mode)
	c.facts = []any{"mode", m.Mode}
	return m, c.SetMode(c.scope(), m.Mode, c.flag("force"))
}

func deleteMode(c *call) (any, error) {
	n := c.scope()
	if n.Subject != "" && c.Mode(n) == "" {
		return nil, policy.NoSubject(n)
	}
	c.DeleteMode(n, c.flag("recursive"))
	return mode{cmp.Or(c.Mode(n), c.ModeFor(n))}, nil
}

func listContexts(c *call) (any, error) {
	prefix := contextName(c.query.Get("contextPrefix"))
	return page(c, slices.Values(c.Contexts()), func(name string) (string, bool) { return name, strings.HasPrefix(name, prefix) }), nil
}

func deleteContext(c *call) (any, error) {
	return nil, c.DeleteContext(contextName(c.path["{context}"]))
}
