// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"maps"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/topics"
)

// A purger periodically deletes the consumed records of repartition topics and the expired records of changelogs.
type purger struct {
	app     *App
	last    time.Time
	due     *time.Timer // fires when a postponed deletion is due
	before  map[kafkaio.Partition]int64
	trimmer trimmer
	checked map[string]bool // by changelog: whether its records can be deleted
	logged  bool            // a failure was logged
}

func newPurger(a *App) *purger {
	return &purger{
		app: a, last: time.Now(), due: time.NewTimer(a.cfg.PurgeInterval), before: map[kafkaio.Partition]int64{},
		trimmer: trimmer{map[kafkaio.Partition]*trimmedLog{}}, checked: map[string]bool{},
	}
}

// note records a successful commit. It must be called before the next commit begins.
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

// deletable reports whether records of a topic can be deleted now. If a changelog's config forbids that, deletable
// changes the config.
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
	return err == nil && !changed // a changed config takes a moment to reach the leaders
}

func (p *purger) logFailure(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && !p.logged {
		p.logged = true
		p.app.log.Info("purging repartition topics or window changelogs failed, so they keep growing", "err", err)
	}
}
