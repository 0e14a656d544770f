// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/encoding/subjects"
)

// The compatibility level has one field name in an update request, and another in a stored config.
const (
	newLevel    = "compatibility"
	storedLevel = "compatibilityLevel"
)

var levels = []string{"NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"}

// ParseLevel validates a compatibility level and returns it in upper case.
func ParseLevel(text string) (string, error) {
	if level := strings.ToUpper(text); slices.Contains(levels, level) {
		return level, nil
	}
	return "", Errorf(InvalidLevel, "The compatibility level %q is not one of %s", text, strings.Join(levels, ", "))
}

// settings are the parts of a config that have an effect.
type settings struct {
	Level                             string `json:"compatibilityLevel"`
	Group                             string `json:"compatibilityGroup"`
	Alias                             string
	Normalize                         bool
	DefaultMetadata, OverrideMetadata *subjects.Metadata
	DefaultRuleSet, OverrideRuleSet   *subjects.RuleSet
}

var settable = []string{storedLevel, "compatibilityGroup", "alias", "normalize", "defaultMetadata", "overrideMetadata", "defaultRuleSet", "overrideRuleSet"}

// fixed maps the Confluent settings that cannot be changed in this registry to their only supported values.
var fixed = map[string]string{"validateFields": "false", "validateRules": "false", "validateNewSchemas": "true", "compatibilityPolicy": `"STRICT"`}

// settingsOf decodes a config. Even if it returns an error, the result has the settings whose values are of the right
// type.
func settingsOf(config subjects.Config) (s settings, err error) {
	err = json.Unmarshal(subjects.Encode(config), &s)
	return s, err
}

func (r Registry) settings(n subjects.Name) settings {
	s, _ := settingsOf(r.ConfigFor(n))
	return s
}

// scopes returns the scopes in which the config and mode of n are looked up, the widest first: the global settings, n's
// context, and n itself.
func scopes(n subjects.Name) []subjects.Name {
	return []subjects.Name{{Context: subjects.GlobalContext}, {Context: n.Context}, n}
}

// ConfigFor returns the effective config of a subject or context, including inherited settings.
func (r Registry) ConfigFor(n subjects.Name) subjects.Config {
	config := subjects.Config{storedLevel: subjects.Encode(r.Level)}
	for _, scope := range scopes(n) {
		maps.Copy(config, r.Config(scope))
	}
	return config
}

// OwnConfig returns the config that was set for a subject or context, with the effective compatibility level. It
// returns nil if none was set.
func (r Registry) OwnConfig(n subjects.Name) subjects.Config {
	config := maps.Clone(r.Config(n))
	if config != nil {
		config[storedLevel] = r.ConfigFor(n)[storedLevel]
	}
	return config
}

// UpdateConfig changes the settings that are named in update. A null value removes the setting.
func (r Registry) UpdateConfig(n subjects.Name, update subjects.Config) error {
	config := subjects.Config{}
	maps.Copy(config, r.Config(n))
	for _, name := range slices.Sorted(maps.Keys(update)) {
		value := update[name]
		if name == newLevel {
			name = storedLevel
		} else if name == storedLevel && update[newLevel] != nil {
			continue
		}
		switch {
		case string(value) == "null":
			delete(config, name)
		case slices.Contains(settable, name), fixed[name] == string(value):
			config[name] = value
		default:
			return Errorf(NotPermitted, "The setting %q: %.100s is not supported. The settings are %s, %s", name, value, newLevel, strings.Join(settable[1:], ", "))
		}
	}
	if err := cmp.Or(checkName(n), checkConfig(config), r.checkWritable(n)); err != nil {
		return err
	}
	r.PutConfig(n, config)
	return nil
}

// checkConfig validates a config, and converts its level to upper case.
func checkConfig(config subjects.Config) error {
	s, err := settingsOf(config)
	if err != nil {
		return Errorf(http.StatusBadRequest, "Invalid config: %v", err)
	}
	if config[storedLevel] != nil {
		level, err := ParseLevel(s.Level)
		if err != nil {
			return err
		}
		config[storedLevel] = subjects.Encode(level)
	}
	return cmp.Or(checkRuleSet(s.DefaultRuleSet), checkRuleSet(s.OverrideRuleSet))
}

// DeleteConfig removes the config of a subject or context.
func (r Registry) DeleteConfig(n subjects.Name) error {
	if err := r.checkWritable(n); err != nil {
		return err
	}
	r.PutConfig(n, nil)
	return nil
}
