// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/encoding/subjects"
	"github.com/millrace/millrace/registry/internal/schema"
)

// Check returns the reasons why a schema is not compatible with the version at p. If p.Number is 0, Check compares the
// schema with the same versions as a registration would.
func (r Registry) Check(p subjects.Place, content subjects.Content, normalize bool) ([]string, error) {
	earlier := r.Newest(p.Name)
	if p.Number != 0 {
		if v, err := r.Version(p, subjects.Live); err == nil {
			earlier = slices.Values([]*subjects.Version{v})
		} else if p.Number != Latest {
			return nil, NoVersion(p.Number)
		}
	}
	c, err := r.prepare(p.Name, content, normalize)
	if err != nil {
		return nil, err
	}
	s := r.settings(p.Name)
	c.Content = inherit(c.Content, subjects.First(r.Newest(p.Name), subjects.Live), s)
	return r.conflicts(c, s, earlier), nil
}

// conflicts checks the new schema c against the earlier versions that the compatibility level requires, newest first.
// It stops at the first incompatible version, and returns the reasons.
func (r Registry) conflicts(c candidate, s settings, newestFirst iter.Seq[*subjects.Version]) []string {
	direction, transitive := strings.CutSuffix(s.Level, "_TRANSITIVE")
	if direction == "NONE" {
		return nil
	}
	for v := range newestFirst {
		if v.Deleted || s.Group != "" && v.Metadata.Property(s.Group) != c.Metadata.Property(s.Group) {
			continue
		}
		if found := r.conflictsWith(c, v, direction); len(found) > 0 || !transitive {
			return found
		}
	}
	return nil
}

func (r Registry) conflictsWith(c candidate, v *subjects.Version, direction string) (found []string) {
	if c.Type != v.Type {
		return []string{fmt.Sprintf("the new schema is of type %s, and version %d of type %s", c.Type, v.Number, v.Type)}
	}
	old, err := r.parse(v.Context, v.Content)
	if err != nil {
		return []string{fmt.Sprintf("version %d can't be parsed, so delete it or set the level NONE: %v", v.Number, err)}
	}
	if direction != "FORWARD" {
		for _, why := range schema.Incompatibilities(c.parsed, old) {
			found = append(found, fmt.Sprintf("the new schema can't read data of version %d: %s", v.Number, why))
		}
	}
	if direction != "BACKWARD" {
		for _, why := range schema.Incompatibilities(old, c.parsed) {
			found = append(found, fmt.Sprintf("version %d can't read data of the new schema: %s", v.Number, why))
		}
	}
	return found
}
