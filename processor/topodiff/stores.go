// SPDX-License-Identifier: Apache-2.0

package topodiff

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/encoding/storeformat"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor"
)

// Advice that several notes give.
const (
	orRename    = "or give the store another name, which begins it empty"
	rebuildOnce = "start once with Config.OnStoreChange = processor.RebuildStore"
	allowTime   = "allow for a longer start"
)

func (c comparison) store(it *Item, old, now *store) {
	it.Changelog = cmp.Or(now, old).Changelog
	switch {
	case now == nil && old.tasks.global:
	case now == nil:
		it.lose("its rows are not used any more, and results that wait in it are never sent",
			"if the store was renamed, give it its old name; else delete the topic "+old.Changelog+" when there is no way back")
	case old == nil && now.tasks.global:
		it.note("each instance reads all of "+now.Changelog+" before it begins", allowTime)
	case old == nil:
		c.newStore(it, now)
	case now.tasks.global:
		c.globalStore(it, old, now)
	case old.Changelog != now.Changelog:
		it.Fate = New
		it.lose(fmt.Sprintf("it begins empty: its rows are in %s, and its changelog is %s now", old.Changelog, now.Changelog),
			"keep the application id and the kind of table, unless the inputs still have all records")
	default:
		c.keptStore(it, old, now)
	}
}

func (c comparison) newStore(it *Item, now *store) {
	read := c.now.feed(now).inputs
	maps.DeleteFunc(read, func(name string, _ bool) bool { return !c.old.reads(name) })
	if len(read) > 0 && !c.otherApplication() {
		it.note(fmt.Sprintf("it begins empty and does not get the records of %v that were read already", read),
			"if it needs them, begin anew: millrace app reset "+c.now.Application)
		it.keepsApart("would miss the records that old instances process")
	}
}

func (c comparison) globalStore(it *Item, old, now *store) {
	if old.Changelog != now.Changelog || c.otherApplication() || c.detailed && old.Encodings != now.Encodings {
		it.becomes(Rebuilt)
		it.note("each instance fills it anew from "+now.Changelog, allowTime)
	} else if changes := c.fields(old.Encodings, now.Encodings, ""); len(changes.Lost) > 0 {
		it.lose(strings.Join(changes.Lost, "; "), "keep the fields, or write the rows in their new form into another topic")
	}
}

func (c comparison) keptStore(it *Item, old, now *store) {
	if c.detailed {
		c.form(it, old, now)
	} else if storeformat.Upgrades(now.Encodings) > 0 { // a release that describes only names has no upgrades
		upgrade(it)
	} else if storeformat.Upgrades(old.Encodings) > 0 {
		refuseRollback(it)
	}
	if was, is := c.old.partitions(old.tasks), c.now.partitions(now.tasks); was != is && was > 0 && is > 0 {
		it.refuse(fmt.Sprintf("its changelog has %d partitions and would need %d", was, is), keepPartitions)
	}
	if it.Fate == Refused {
		return
	}
	if c.detailed {
		stamps(it, old.Rules, now.Rules)
		windows(it, old.Rules, now.Rules)
	}
	c.feed(it, old, now)
	if old.tasks.name != now.tasks.name {
		it.becomes(Rebuilt)
		it.note(fmt.Sprintf("its tasks are named after %s now, not %s, so it is read from its changelog into new folders", now.tasks.name, old.tasks.name),
			allowTime+"; the old folders can be deleted afterwards")
	} else if other := c.resegmented[now.tasks]; other != "" {
		it.becomes(Rebuilt)
		it.note("its tasks read their changelogs again, for the new retention of "+other, allowTime)
	}
}

// resegmented returns the tasks whose folders are set aside because the segments of a store change, with that store.
func resegmented(old, now *version) map[*tasks]string {
	found := map[*tasks]string{}
	for name, is := range now.stores {
		if was := old.stores[name]; was != nil && storeformat.Follows(was.Encodings, is.Encodings) && !slices.Contains(storeformat.Readable(is.Encodings), was.Encodings) {
			found[is.tasks] = max(found[is.tasks], name)
		}
	}
	return found
}

// form predicts the check of a store at the start of its tasks.
func (c comparison) form(it *Item, old, now *store) {
	was, is := storeformat.Of(old.Kind, old.Encodings), storeformat.Of(now.Kind, now.Encodings)
	if !storeformat.Follows(was, is) {
		c.otherForm(it, old, now)
		return
	}
	if _, ok := storeformat.Find(storeformat.Hash(was), is); !ok {
		it.refuse("its retention changes from an unusual one, which the start does not recognize", rebuildOnce)
		return
	}
	if storeformat.Upgrades(is) > storeformat.Upgrades(was) {
		upgrade(it)
	}
	changes := c.fields(was, is, plan.KeysIn(c.now.allEncodings(), now.Encodings))
	for _, what := range changes.Lost {
		it.refuse(what, "keep the old type as it was, under another name, and convert it with serde.Upgrade; or, to give the field up, "+rebuildOnce)
		it.keepsApart("has other fields")
	}
	if len(changes.Grown) > 0 {
		it.note(strings.Join(changes.Grown, "; "), "nothing, unless old rows need other values: serde.Upgrade sets them")
		it.keepsApart("has new or wider fields, which old instances would not keep")
	}
}

func upgrade(it *Item) {
	it.becomes(Upgraded)
	it.note("old values go through the upgrade when they are read; the old version can't read the new ones", "keep the upgrade in all later versions")
	it.keepsApart("is upgraded")
}

func refuseRollback(it *Item) {
	it.refuse("its rows were written with an upgrade that the new version lacks or has altered", "keep each serde.Upgrade and its old type as they are, and add the next one with Then")
}

// otherForm explains why a store is refused.
func (c comparison) otherForm(it *Item, old, now *store) {
	what := fmt.Sprintf("it was written as (%s) and is (%s) now", old.Encodings, now.Encodings)
	switch {
	case old.Kind != now.Kind:
		it.refuse(fmt.Sprintf("it was a %s store and is a %s store now", old.Kind, now.Kind), "keep its kind, "+orRename)
	case old.Rules.Windows != now.Rules.Windows:
		it.refuse(windowsChange(old.Rules, now.Rules), "keep the windows, "+orRename)
	case storeformat.Upgrades(old.Encodings) > 0:
		refuseRollback(it)
	case c.onlyRenamed(old.Encodings, now.Encodings):
		it.refuse(what+": the type has another name and the same fields", rebuildOnce)
	case storeformat.Upgrades(now.Encodings) > 0:
		it.refuse(what, "let the upgrade begin with the encoding that was written: serde.UpgradeWith takes it, and its Name can be set")
	default:
		it.refuse(what, "keep the keys and convert the values with serde.Upgrade, "+orRename)
	}
}

func windowsChange(old, now processor.StoreRules) string {
	return fmt.Sprintf("its windows change from %q to %q", old.Windows, now.Windows)
}

func stamps(it *Item, old, now processor.StoreRules) {
	for stamp := range strings.SplitSeq(old.Stamps, ";") {
		switch {
		case stamp == "" || strings.Contains(";"+now.Stamps+";", ";"+stamp+";"):
		case now.DropsOthers:
			it.lose("the partial matches of "+stamp+" are dropped", "let them finish with cep.Drain")
		case strings.HasPrefix(stamp, "pattern"):
			it.refuse("the program fails when it reads a partial match of "+stamp+", which has changed or is gone", "let them finish with cep.Drain, or drop them with cep.DropChanged")
		default:
			it.refuse("the program fails when it reads a row that was written for "+stamp, "keep the windows, "+orRename)
		}
	}
}

func windows(it *Item, old, now processor.StoreRules) {
	if old != now {
		it.keepsApart("has other windows, patterns or retention")
	}
	if old.Windows != now.Windows {
		it.note(windowsChange(old, now)+": old rows stay as they were cut, and new windows lack earlier records", "accept partial results around the change, "+orRename)
	}
	if old.OnClose && !now.OnClose {
		it.lose("results wait for their windows to close, and are sent now only if another record changes them", "keep window.OnClose, or read the open windows by a query")
	}
	grace := fmt.Sprintf("its grace period changes from %v to %v", plan.Ms(old.GraceMs), plan.Ms(now.GraceMs))
	if now.GraceMs > old.GraceMs {
		it.note(grace+": closed windows open again, unless window.OnClose has sent them, and those whose rows are gone begin anew", "expect partial results for late records around the change")
	} else if now.GraceMs < old.GraceMs {
		it.note(grace+": windows close earlier", "expect more late records")
	}
	retention := fmt.Sprintf("rows were kept for %s and are kept for %s now", kept(old), kept(now))
	if was, is := cmp.Or(old.RetentionMs, math.MaxInt64), cmp.Or(now.RetentionMs, math.MaxInt64); is < was {
		it.lose(retention+": older ones go", "keep the retention if they are needed")
	} else if is > was {
		it.note(retention, "allow for more disk; deleted rows do not come back")
	}
}

func kept(r processor.StoreRules) string {
	if r.RetentionMs == 0 {
		return "ever"
	}
	return plan.Ms(r.RetentionMs).String()
}

// feed compares the ways of records into a store.
func (c comparison) feed(it *Item, old, now *store) {
	was, is := c.old.feed(old), c.now.feed(now)
	before := len(it.Notes)
	if !maps.Equal(was.inputs, is.inputs) {
		it.note(fmt.Sprintf("it was fed by %v and is fed by %v now: their records add to the old rows", was.inputs, is.inputs),
			"make sure that the keys mean the same, and that the topics have as many partitions as before, else the start is refused")
	}
	if was.rekeyed != is.rekeyed {
		keys := map[bool]string{false: "the keys of the input", true: "keys that a step chooses"}
		it.lose(fmt.Sprintf("it was fed by %s and is fed by %s now: old rows are not found under other keys", keys[was.rekeyed], keys[is.rekeyed]),
			"give the store another name, unless the keys are the same")
	} else if !maps.Equal(was.repartitions, is.repartitions) {
		it.note(fmt.Sprintf("its records came through [%v] and come through [%v] now", was.repartitions, is.repartitions),
			"give the store another name if the key or the number of partitions is another")
	}
	if was, is := old.op(), now.op(); was != is && was != "expire" && is != "expire" {
		it.note(fmt.Sprintf("it was written by %q and is written by %q now, which goes on from the old rows", was, is), "make sure that the values mean the same, "+orRename)
	}
	if len(it.Notes) > before {
		it.keepsApart("would be fed in two ways")
	}
}

func (s *store) op() string {
	if len(s.writers) == 0 {
		return ""
	}
	return s.writers[0].op
}
