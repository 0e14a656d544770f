// SPDX-License-Identifier: Apache-2.0

package clustersim

import (
	"encoding/json"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/broker/internal/beat"
	"github.com/millrace/millrace/broker/internal/control"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/quorum"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// A process is a broker: what the shells of the real one do, around the real cores.
type process struct {
	w    *world
	id   int32
	addr string

	fs   *vfs.CrashMem
	logs map[meta.PartitionID]*log
	// wounded is set from a loss of records until the broker is in all its ISRs again. lostIn is the broker epoch that
	// the controller had for it then.
	wounded bool
	lostIn  int64

	node   *quorum.Node // nil: it is down
	disk   *quorum.Disk
	run    int           // counts its starts: events of an earlier run are dropped
	silent bool          // its machine is down, so nobody gets a refusal
	ahead  time.Duration // of its clock
	resume time.Time     // it is paused until then

	updates  []quorum.Update // that its replicas don't follow yet
	image    *meta.Image
	epoch    int64 // 0 until it is registered
	phase    control.Phase
	replicas []*replica
}

func (p *process) clock() time.Time { return p.w.now.Add(p.ahead) }

func (p *process) newDisk() {
	p.fs, p.logs = vfs.NewCrashMem(), make(map[meta.PartitionID]*log)
	p.w.must(p.fs.MkdirAll("/data", 0o755))
	p.w.must(p.fs.SyncDir("/"))
}

func (p *process) openDisk() *quorum.Disk {
	disk, err := quorum.OpenDisk(p.fs, "/data", 1+p.w.rng.Uint64N(1<<53))
	p.w.must(err)
	disk.CompactBytes = 4 << 10
	return disk
}

// after has the present run do something, and then what its node asks for.
func (p *process) after(d time.Duration, do func()) {
	run := p.run
	p.w.after(d, func() {
		switch {
		case p.node == nil || p.run != run:
		case p.w.now.Before(p.resume):
			p.after(p.resume.Sub(p.w.now), do)
		default:
			do()
			p.drain()
		}
	})
}

func (p *process) every(d time.Duration, do func()) {
	p.after(d/2+p.w.upTo(d), func() {
		p.every(d, do)
		do()
	})
}

func (p *process) start() {
	if p.node != nil {
		return
	}
	w := p.w
	p.fs.Limit(math.MaxInt64)
	p.disk = p.openDisk()
	p.disk.Self.CheckLogs(p.closedLogs())
	for _, l := range p.logs {
		l.closed, l.found = false, l.claimed > 0
	}
	cfg := quorum.Config{
		Addr: p.addr, Seeds: []string{"b1", "b2"}, Place: p.id, Node: p.id, Rand: w.rng, Logger: slog.New(slog.DiscardHandler),
		Control: control.Config{SessionTimeout: session, PreferredInterval: 7 * time.Second, MinISR: minISR},
	}
	var err error
	p.node, err = quorum.Start(cfg, p.disk, p.clock())
	w.must(err)
	p.run++
	p.silent, p.resume, p.updates, p.image, p.epoch, p.phase, p.replicas = false, w.now, nil, new(meta.Image), 0, control.Starting, nil
	var rested time.Duration
	p.every(cfg.Tick(), func() {
		if rested += cfg.Tick(); rested == cfg.Rest() || !p.node.Calm(p.clock()) {
			rested = 0
			p.node.Tick(p.clock())
		}
	})
	p.every(beat.Period, p.report)
	p.every(150*time.Millisecond, func() {
		for _, r := range p.replicas {
			r.work()
		}
	})
}

func (p *process) drain() {
	if p.node == nil {
		return
	}
	w := p.w
	fx, err := p.node.Drain(p.clock())
	w.must(err)
	if len(fx.Messages) > 0 {
		w.sendings++
	}
	for _, e := range fx.Messages {
		if w.trace != nil {
			w.must(json.NewEncoder(w.trace).Encode([]any{w.now, e}))
		}
		w.send(p, e.Addr, func(to *process) { to.node.Receive(to.clock(), &e.Message) })
	}
	for _, u := range fx.Updates {
		w.learn(u)
		p.updates = append(p.updates, u)
		delay := w.upTo(10 * time.Millisecond)
		if w.rng.Float64() < w.loss {
			delay = w.upTo(session)
		}
		p.after(delay, p.applyNext)
	}
}

// applyNext gives the replicas their roles by the next update, once the broker is registered.
func (p *process) applyNext() {
	p.image, p.updates = p.updates[0].Image, p.updates[1:]
	self, _ := p.image.BrokerWith(p.disk.Self.Directory)
	if self.Start != p.disk.Self.Start {
		return
	}
	p.epoch, p.phase = self.Epoch, max(p.phase, control.Serving)
	var replicas []*replica
	for state := range p.image.Partitions.All() {
		if !slices.Contains(state.Replicas, p.id) {
			delete(p.logs, state.PartitionID)
			continue
		}
		replicas = append(replicas, p.assume(state))
	}
	p.replicas = replicas
	p.report()
	if p.phase == control.Draining && (self.Draining || self.Fenced) && p.w.rng.IntN(2) == 0 {
		p.stop()
	}
}

func (p *process) replica(id meta.PartitionID) *replica {
	for _, r := range p.replicas {
		if r.state.PartitionID == id && p.node != nil {
			return r
		}
	}
	return nil
}

func (p *process) report() {
	report := control.Report{Phase: p.phase, Applied: p.image.Offset}
	for i, r := range p.replicas {
		if x := r.damage(); r.log.found && x.MayRecopy(&r.state, p.id) {
			p.logs[x.PartitionID] = &log{mayBeShort: true}
			r = &replica{p: p, state: r.state, log: p.logs[x.PartitionID]}
			p.replicas[i] = r
			p.w.seen["copied anew"]++
		} else if r.log.found {
			report.Damaged = append(report.Damaged, x)
		}
		if r.leader != nil {
			r.leader.Tick(p.clock(), r.log.LogEndOffset())
			if r.advance(); r.leader.Proposal() != nil {
				report.Proposals = append(report.Proposals, *r.leader.Proposal())
			}
		} else if r.state.Leader == meta.NoLeader {
			report.Logs = append(report.Logs, r.logEnd())
		}
	}
	p.node.Report(p.clock(), report)
}

// stop syncs all and leaves the mark of a clean stop, if the disk has room for it.
func (p *process) stop() {
	for _, l := range p.logs {
		l.synced, l.closed = len(l.records), l.claimed == 0
	}
	if logs, ends := p.closedLogs(); logs == len(p.logs) && p.disk.MarkClean(p.epoch, logs, ends) == nil {
		p.w.seen["clean stop"]++
	}
	p.kill()
}

// propose has the broker ask for the records that decide returns, once.
func (p *process) propose(decide func(*meta.Image) []meta.Record) {
	p.after(0, func() {
		if records := decide(p.image); len(records) > 0 {
			data, err := meta.EncodeRecords(records)
			p.w.must(err)
			p.node.Propose(p.clock(), &quorum.Change{ID: p.w.rng.Uint64(), Base: p.image.Offset, Records: data})
		}
	})
}
