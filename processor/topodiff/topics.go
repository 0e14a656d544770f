// SPDX-License-Identifier: Apache-2.0

package topodiff

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/encoding/storeformat"
	"github.com/millrace/millrace/internal/plan"
)

func (c comparison) drain() string {
	return "stop the producers, and let the old version run until it has no lag: millrace groups describe " + c.old.Application
}

const keepPartitions = "keep kstream.Partitions as it was, or rename the topic and its stores, which then start empty"

func (c comparison) repartition(it *Item, old, now *topic) {
	if now == nil {
		it.lose("records that are still in it are never processed", "keep its name; or "+c.drain()+"; delete the topic afterwards")
		it.keepsApart("is read by old instances only")
	}
	if old == nil || now == nil {
		return
	}
	if c.detailed {
		c.waiting(it, old, now)
	}
	switch was, is := old.partitions(), now.partitions(); {
	case was == is || !c.detailed:
	case was > 0 && is > 0:
		it.refuse(fmt.Sprintf("it has %d partitions, and the new version asks for %d", was, is), keepPartitions)
	default:
		it.note("only one version sets its number of partitions", fmt.Sprintf("make sure that its inputs have %d partitions, or the application will not start", max(was, is)))
	}
	sameTasks(it, old, now)
}

// waiting reports what happens to the unconsumed records in a repartition topic.
func (c comparison) waiting(it *Item, old, now *topic) {
	changes := c.records(old, now)
	if len(changes.Lost) > 0 {
		it.lose("records that are still in it are misread or fail: "+strings.Join(changes.Lost, "; "), "give the stream's Values a serde.Upgrade; or "+c.drain())
	} else if storeformat.Upgrades(now.Values) > storeformat.Upgrades(old.Values) {
		upgrade(it)
	}
	if len(changes.Lost)+len(changes.Grown) > 0 {
		it.keepsApart("would have records in two formats")
	}
}

// records compares the keys and values of a topic.
func (c comparison) records(old, now *topic) plan.FieldChanges {
	if !c.detailed {
		return plan.FieldChanges{}
	}
	all := c.fields(old.Keys+","+old.Values, now.Keys+","+now.Values, "")
	for _, p := range [][3]string{{"keys", old.Keys, now.Keys}, {"values", old.Values, now.Values}} {
		if was, is := p[1], p[2]; was != "" && is != "" && !slices.Contains(storeformat.Readable(is), was) && !c.onlyRenamed(was, is) {
			all.Lost = append(all.Lost, fmt.Sprintf("%s change from %s to %s", p[0], was, is))
		}
	}
	return all
}

// sameTasks rules out a rolling update if the versions read a topic in different tasks, because the group runs the
// tasks of only one version.
func sameTasks(it *Item, old, now *topic) {
	if old.tasks.name != now.tasks.name || !maps.Equal(old.tasks.reads, now.tasks.reads) {
		it.keepsApart("is read by other tasks, so only the instances of one version would work on it")
	}
}

func (c comparison) input(it *Item, old, now *topic) {
	switch {
	case now == nil && c.now.reads(it.Name), old == nil && c.old.reads(it.Name) && !c.otherApplication():
		it.Fate = Kept
		it.keepsApart("is read by its name in one version and by a pattern in the other")
	case now == nil:
		it.note("it is not read any more", "if its remaining records matter, "+c.drain())
	case now.tasks.global:
	case old == nil || old.tasks.global:
		c.newInput(it, now)
	case c.otherApplication():
		c.newInput(it, now)
		it.lose(fmt.Sprintf("its offsets belong to the application id %q, which is %q now", c.old.Application, c.now.Application), "keep the application id")
		it.keepsApart("would be processed by both applications")
	default:
		if lost := c.records(old, now).Lost; len(lost) > 0 {
			it.note("it is decoded differently: "+strings.Join(lost, "; "), "make sure that the unread records match the new format")
		}
		sameTasks(it, old, now)
	}
}

func (c comparison) newInput(it *Item, now *topic) {
	it.Fate = New
	create := "create it first"
	if len(now.tasks.reads) > 1 {
		create += ", with as many partitions as the topics that it is joined or merged with"
	}
	switch {
	case c.now.Version == 0:
		it.note("it is read from its source's start position, by default its beginning", create)
	case now.Begin == "committed":
		it.refuse("it has no committed offsets, and its source requires them", "set them first: millrace offsets reset "+c.now.Application)
	case now.Begin == "" && now.Pattern != "":
		it.note("topics that were not read before are read from their beginning", "kstream.Latest skips their existing records")
	case now.Begin == "":
		it.note("it is read from its beginning", create+"; kstream.Latest skips its existing records")
	case now.Begin == "end":
		it.note("it is read from its end", create)
	default:
		it.note("it is read from "+now.Begin, create)
	}
}

func (c comparison) output(it *Item, old, now *topic) {
	switch {
	case now == nil:
		it.note("it gets no more records", "inform its consumers")
	case old == nil:
		it.note("it gets only new results, not earlier ones", "create it first")
	default:
		if lost := c.records(old, now).Lost; len(lost) > 0 {
			it.note("it is encoded differently: "+strings.Join(lost, "; "), "first make its consumers accept both formats")
		}
	}
}
