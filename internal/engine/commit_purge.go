// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"maps"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/topics"
)

// A purger deletes what was read of repartition topics, and what has expired in changelogs, now and then.
type purger struct {
	app     *App
	last    time.Time
	due     *time.Timer // fires when what has waited since the last commit may be deleted
	before  map[kafkaio.Partition]int64
	trimmer trimmer
	checked map[string]bool // changelogs: whether records can be deleted
	logged  bool            // that the broker does not do it
}

func newPurger(a *App) *purger {
	return &purger{
		app: a, last: time.Now(), due: time.NewTimer(a.cfg.PurgeInterval), before: map[kafkaio.Partition]int64{},
		trimmer: trimmer{map[kafkaio.Partition]*trimmedLog{}}, checked: map[string]bool{},
	}
}

// note takes a commit that ended well, before the next one begins.
func (p *purger) note(c *commit) {
	for part, pos := range c.offsets {
		if p.app.topics.Load().Internal[part.Topic] {
			p.before[part] = pos.Offset
		}
	}
	maps.Copy(p.before, p.trimmer.note(c.trims))
}

func (p *purger) run(ctx context.Context) {
	now := time.Now()
	if len(p.before) == 0 {
		return
	}
	if wait := p.app.cfg.PurgeInterval - now.Sub(p.last); wait > 0 {
		p.due.Reset(wait)
		return
	}
	p.last = now
	maps.DeleteFunc(p.before, func(part kafkaio.Partition, _ int64) bool { return !p.deletable(ctx, part.Topic) })
	if len(p.before) > 0 {
		p.logFailure(ctx, p.app.cluster.DeleteRecords(ctx, p.before))
	}
	clear(p.before)
}

// deletable tells whether records of a topic can be deleted now, and has it so for changelogs.
func (p *purger) deletable(ctx context.Context, topic string) bool {
	if p.app.topics.Load().Internal[topic] {
		return true
	}
	if can, known := p.checked[topic]; known {
		return can
	}
	changed, err := topics.LetTrim(ctx, p.app.cluster, topic)
	p.logFailure(ctx, err)
	p.checked[topic] = err == nil
	return err == nil && !changed // else the next time
}

func (p *purger) logFailure(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && !p.logged {
		p.logged = true
		p.app.log.Info("repartition topics or changelogs of windows are not purged, and grow", "err", err)
	}
}
