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
	orRename    = "or rename the store, which then starts empty"
	rebuildOnce = "start once with Config.OnStoreChange = processor.RebuildStore"
	allowTime   = "expect a longer startup"
)

func (c comparison) store(it *Item, old, now *store) {
	it.Changelog = cmp.Or(now, old).Changelog
	switch {
	case now == nil && old.tasks.global:
	case now == nil:
		it.lose("its rows are no longer used, and results buffered in it are never emitted",
			"if the store was renamed, restore its old name; otherwise delete the topic "+old.Changelog+" once you no longer need to roll back")
	case old == nil && now.tasks.global:
		it.note("each instance reads all of "+now.Changelog+" before it starts", allowTime)
	case old == nil:
		c.newStore(it, now)
	case now.tasks.global:
		c.globalStore(it, old, now)
	case old.Changelog != now.Changelog:
		it.Fate = New
		it.lose(fmt.Sprintf("it starts empty: its rows are in %s, but its changelog is now %s", old.Changelog, now.Changelog),
			"keep the application id and the kind of table, unless the inputs still have all records")
	default:
		c.keptStore(it, old, now)
	}
}

func (c comparison) newStore(it *Item, now *store) {
	read := c.now.feed(now).inputs
	maps.DeleteFunc(read, func(name string, _ bool) bool { return !c.old.reads(name) })
	if len(read) > 0 && !c.otherApplication() {
		it.note(fmt.Sprintf("it starts empty and misses the records of %v that were already consumed", read),
			"if it needs them, reprocess the input: millrace app reset "+c.now.Application)
		it.keepsApart("would miss the records that old instances process")
	}
}

func (c comparison) globalStore(it *Item, old, now *store) {
	if old.Changelog != now.Changelog || c.otherApplication() || c.detailed && old.Encodings != now.Encodings {
		it.becomes(Rebuilt)
		it.note("each instance rebuilds it from "+now.Changelog, allowTime)
		rules(it, old, now)
	} else if changes := c.fields(old.Encodings, now.Encodings, ""); len(changes.Lost) > 0 {
		it.lose(strings.Join(changes.Lost, "; "), "keep the fields, or write the rows in their new format to another topic")
	}
}

func (c comparison) keptStore(it *Item, old, now *store) {
	if c.detailed {
		c.checkFormat(it, old, now)
	} else if storeformat.Upgrades(storeformat.WithoutSlices(now.Encodings)) > 0 { // a release that describes only names has no upgrades
		upgrade(it)
	} else if storeformat.HasSlices(now.Encodings) {
		addSlices(it)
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
		it.note(fmt.Sprintf("its tasks are now named after %s, not %s, so it is restored from its changelog into new directories", now.tasks.name, old.tasks.name),
			allowTime+"; the old directories can be deleted afterwards")
	} else if other := c.resegmented[now.tasks]; other != "" {
		it.becomes(Rebuilt)
		it.note("its tasks restore their changelogs again, because of the new retention of "+other, allowTime)
	}
}

// resegmented finds the tasks whose state directories are set aside because a store's segments change. It maps them to
// the name of that store.
func resegmented(old, now *version) map[*tasks]string {
	found := map[*tasks]string{}
	for name, is := range now.stores {
		if was := old.stores[name]; was != nil && storeformat.Follows(was.Encodings, is.Encodings) && !slices.Contains(storeformat.Readable(is.Encodings), was.Encodings) {
			found[is.tasks] = max(found[is.tasks], name)
		}
	}
	return found
}

// checkFormat predicts the result of the format check that a store's tasks run at startup.
func (c comparison) checkFormat(it *Item, old, now *store) {
	was, is := storeformat.Of(old.Kind, old.Encodings), storeformat.Of(now.Kind, now.Encodings)
	if !storeformat.Follows(was, is) {
		c.explainFormatChange(it, old, now)
		return
	}
	if _, ok := storeformat.Find(storeformat.Hash(was), is); !ok {
		it.refuse("its retention changes from an unusual value, which the format check at startup does not recognize", rebuildOnce)
		return
	}
	if storeformat.Upgrades(storeformat.WithoutSlices(is)) > storeformat.Upgrades(storeformat.WithoutSlices(was)) {
		upgrade(it)
	}
	if storeformat.HasSlices(is) && !storeformat.HasSlices(was) {
		addSlices(it)
	}
	changes := c.fields(was, is, plan.KeysIn(c.now.allEncodings(), now.Encodings))
	for _, what := range changes.Lost {
		it.refuse(what, "keep the old type as it was, under another name, and convert it with serde.Upgrade; or, to drop the field, "+rebuildOnce)
		it.keepsApart("has different fields")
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

func addSlices(it *Item) {
	it.becomes(Upgraded)
	it.note("its windows are kept in slices from now on, beside the old rows; the old version can't read slices", "keep the windows and window.OnClose in all later versions")
	it.keepsApart("gets slices")
}

func refuseRollback(it *Item) {
	it.refuse("its rows were written with an upgrade that the new version lacks or has altered", "keep each serde.Upgrade and its old type as they are, and add the next one with Then")
}

// explainFormatChange explains why a store's new format is rejected.
func (c comparison) explainFormatChange(it *Item, old, now *store) {
	what := fmt.Sprintf("it was written as (%s) and is (%s) now", old.Encodings, now.Encodings)
	switch {
	case old.Kind != now.Kind:
		it.refuse(fmt.Sprintf("it was a %s store and is a %s store now", old.Kind, now.Kind), "keep its kind, "+orRename)
	case old.Rules.Windows != now.Rules.Windows:
		it.refuse(windowsChange(old.Rules, now.Rules), "keep the windows, "+orRename)
	case storeformat.HasSlices(old.Encodings) && !storeformat.HasSlices(now.Encodings):
		it.refuse("its windows are kept in slices, which the new version can't read", "keep window.OnClose and the aggregator, and do not join the table, "+orRename)
	case storeformat.Upgrades(storeformat.WithoutSlices(old.Encodings)) > 0:
		refuseRollback(it)
	case c.onlyRenamed(old.Encodings, now.Encodings):
		it.refuse(what+": the type has another name and the same fields", rebuildOnce)
	case storeformat.Upgrades(storeformat.WithoutSlices(now.Encodings)) > 0:
		it.refuse(what, "start the upgrade from the stored encoding: pass that to serde.UpgradeWith, and set its Name if needed")
	default:
		it.refuse(what, "keep the keys and convert the values with serde.Upgrade, "+orRename)
	}
}

func windowsChange(old, now processor.StoreRules) string {
	return fmt.Sprintf("its windows change from %q to %q", old.Windows, now.Windows)
}

// rules adds what it means that a global store is rebuilt, if it holds the rules of cep.DetectFrom.
func rules(it *Item, old, now *store) {
	switch {
	case !strings.Contains(old.Encodings, "rules("):
	case old.Changelog != now.Changelog:
		it.lose("the rules in "+old.Changelog+" no longer hold", "copy them to "+now.Changelog+" with their timestamps, or keep the topic")
	case old.Encodings != now.Encodings:
		it.note("the conditions or limits of its rules change, so all rules are checked again: one that is no longer valid stops matching",
			`keep the conditions that rules use, and look for rejections with "millrace rules list"`)
	}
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
		it.keepsApart("has different windows, patterns or retention")
	}
	if old.Windows != now.Windows {
		it.note(windowsChange(old, now)+": old rows keep their old window bounds, and new windows lack earlier records", "accept partial results around the change, "+orRename)
	}
	if old.OnClose && !now.OnClose {
		it.lose("results that are waiting for their windows to close will be emitted only if another record changes them", "keep window.OnClose, or read the open windows with a query")
	}
	grace := fmt.Sprintf("its grace period changes from %v to %v", plan.Ms(old.GraceMs), plan.Ms(now.GraceMs))
	if now.GraceMs > old.GraceMs {
		it.note(grace+": closed windows reopen, unless window.OnClose has emitted them, and windows whose rows have expired start empty", "expect partial results for late records around the change")
	} else if now.GraceMs < old.GraceMs {
		it.note(grace+": windows close earlier", "expect more late records")
	}
	retention := fmt.Sprintf("rows were kept for %s and are kept for %s now", kept(old), kept(now))
	if was, is := cmp.Or(old.RetentionMs, math.MaxInt64), cmp.Or(now.RetentionMs, math.MaxInt64); is < was {
		it.lose(retention+": older rows are deleted", "keep the retention if they are needed")
	} else if is > was {
		it.note(retention, "expect more disk use; deleted rows do not come back")
	}
}

func kept(r processor.StoreRules) string {
	if r.RetentionMs == 0 {
		return "ever"
	}
	return plan.Ms(r.RetentionMs).String()
}

// feed compares the paths by which records reach a store.
func (c comparison) feed(it *Item, old, now *store) {
	was, is := c.old.feed(old), c.now.feed(now)
	before := len(it.Notes)
	if !maps.Equal(was.inputs, is.inputs) {
		it.note(fmt.Sprintf("it was fed by %v and is fed by %v now: their records add to the old rows", was.inputs, is.inputs),
			"make sure that the keys mean the same, and that the topics have as many partitions as before, or the application will not start")
	}
	if was.rekeyed != is.rekeyed {
		keys := map[bool]string{false: "the keys of the input", true: "keys that an operator chooses"}
		it.lose(fmt.Sprintf("it was fed by %s and is fed by %s now: old rows are not found under other keys", keys[was.rekeyed], keys[is.rekeyed]),
			"rename the store, unless the keys are the same")
	} else if !maps.Equal(was.repartitions, is.repartitions) {
		it.note(fmt.Sprintf("its records came through [%v] and come through [%v] now", was.repartitions, is.repartitions),
			"rename the store if the key or the number of partitions has changed")
	}
	if was, is := old.op(), now.op(); was != is && was != "expire" && is != "expire" {
		it.note(fmt.Sprintf("it was written by %q and is written by %q now, which continues from the old rows", was, is), "make sure that the values mean the same, "+orRename)
	}
	if len(it.Notes) > before {
		it.keepsApart("would get different input from the two versions")
	}
}

func (s *store) op() string {
	if len(s.writers) == 0 {
		return ""
	}
	return s.writers[0].op
}
