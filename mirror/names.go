// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// heartbeats is the topic that a flow writes its heartbeats to.
const heartbeats = "heartbeats"

// copyName returns the name that a topic of the source has on the target. That is the topic's name prefixed with the
// source's alias, unless IdentityNames is set. As in MirrorMaker 2, heartbeat topics always get the prefix.
func (f *Flow) copyName(topic string) string {
	if f.IdentityNames && !f.isHeartbeats(topic) {
		return topic
	}
	return f.Source.Alias + f.Separator + topic
}

func (f *Flow) isHeartbeats(topic string) bool {
	return topic == heartbeats || strings.HasSuffix(topic, f.Separator+heartbeats)
}

// cameFromTarget reports whether a topic was mirrored from the target cluster, directly or through others. In that case
// one of the prefixes of its name is the target's alias.
func (f *Flow) cameFromTarget(topic string) bool {
	if f.IdentityNames && !f.isHeartbeats(topic) {
		return false
	}
	parts := strings.Split(topic, f.Separator)
	return slices.Contains(parts[:len(parts)-1], f.Target.Alias)
}

// internalName returns the name of one of the mirror's own topics.
func (f *Flow) internalName(first, second string) string {
	return first + f.Separator + second + f.Separator + "internal"
}

// positionsName returns the name of the topic in which a flow from the given cluster stores its progress. The name is
// chosen so that MirrorMaker 2 takes the topic for one of its own internal topics, and does not copy it.
func (f *Flow) positionsName(from Cluster) string { return f.internalName("mm2-positions", from.Alias) }

func (f *Flow) checkpointsName(from Cluster) string { return f.internalName(from.Alias, "checkpoints") }

func (f *Flow) isInternal(topic string) bool {
	if strings.HasPrefix(topic, "__") || strings.HasPrefix(topic, ".") {
		return true
	}
	rest, ok := strings.CutSuffix(topic, f.Separator+"internal")
	return ok && (strings.HasPrefix(rest, "mm2") || strings.HasSuffix(rest, f.Separator+"checkpoints"))
}

// A filter selects the names that fully match an include expression and no exclude expression.
type filter struct{ include, exclude *regexp.Regexp }

func newFilter(what string, include, exclude []string) (f filter, err error) {
	if f.include, err = anyOf(what, include); err == nil {
		f.exclude, err = anyOf("excluded "+what, exclude)
	}
	return f, err
}

func anyOf(what string, expressions []string) (*regexp.Regexp, error) {
	all := []string{`[^\s\S]`} // matches nothing
	for _, e := range expressions {
		if _, err := regexp.Compile(e); err != nil {
			return nil, fmt.Errorf("%s: %w", what, err)
		}
		all = append(all, "(?:"+e+")")
	}
	return regexp.Compile("^(?:" + strings.Join(all, "|") + ")$")
}

func (f filter) selects(name string) bool {
	return f.include.MatchString(name) && !f.exclude.MatchString(name)
}
