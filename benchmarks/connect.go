// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/kafkanode"
)

const (
	mirrorPart, filePart = "mirror", "file"
	// copyPatience bounds one round, the start of the copier included.
	copyPatience = 3 * time.Minute
)

// wantsConnect reports whether the run is the group connect.
func (b *bench) wantsConnect() bool { return len(b.only) > 0 && b.only[0] == "connect" }

// connect measures programs that copy records into a topic, one after the other and each on fresh brokers.
func (b *bench) connect(ctx context.Context, r *report) error {
	parts := b.only[1:]
	for _, part := range parts {
		if part != mirrorPart && part != filePart {
			return fmt.Errorf("connect has the parts mirror and file, not %q", part)
		}
	}
	r.connect = &connectReport{warmUp: map[bool]int{false: 1, true: 4}, measured: 5}
	if b.quick {
		r.connect.warmUp[true], r.connect.measured = 1, 1
	}
	var errs []error
	for _, c := range copiers() {
		if len(parts) > 0 && !slices.Contains(parts, c.part) || !c.isAmong(b.sides) || ctx.Err() != nil {
			continue
		}
		if c.peer && b.peers == "" {
			if err := b.prepareConnect(r); err != nil {
				return err
			}
		}
		if err := b.measureCopier(ctx, c, r.connect); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", c.name, err))
		}
	}
	return errors.Join(errs...)
}

// prepareConnect has the jars of Kafka Connect in place.
func (b *bench) prepareConnect(r *report) error {
	dir, err := kafkanode.Jars("connect-"+connectVersion, "Kafka Connect "+connectVersion, "benchmarks", "peers", "connect", "pom.xml")
	if err != nil {
		return fmt.Errorf("the comparison needs Kafka Connect: %w", err)
	}
	b.peers = filepath.Join(dir, "*")
	r.machine = append(r.machine, "Kafka Connect and MirrorMaker 2 "+connectVersion)
	return kafkanode.WriteLogging(filepath.Join(b.dir, "log4j2.yaml"))
}

// A stage is where a copier works: it reads the broker from, or the file, and writes to the broker to.
type stage struct {
	dir, file string
	from, to  string
}

func (b *bench) measureCopier(ctx context.Context, c copier, r *connectReport) (err error) {
	b.runs++
	s := stage{dir: filepath.Join(b.dir, fmt.Sprint("connect-", b.runs))}
	s.file = filepath.Join(s.dir, "lines.txt")
	if err := errors.Join(os.Mkdir(s.dir, 0o755), os.WriteFile(s.file, nil, 0o644)); err != nil {
		return err
	}
	defer func() {
		if err == nil {
			err = os.RemoveAll(s.dir)
		}
	}()
	for name, addr := range map[string]*string{"west": &s.from, "east": &s.to} {
		n, failed := b.startOursIn(ctx, filepath.Join(s.dir, name))
		if failed != nil {
			return failed
		}
		defer func() { err = errors.Join(err, n.stop()) }()
		*addr = n.addr
	}
	var supplies []*supply
	for _, l := range copyLoads(c.part, b.scale) {
		f, err := openSupply(ctx, s, l, c.prefix)
		if err != nil {
			return err
		}
		defer f.close()
		supplies = append(supplies, f)
	}
	argv, err := c.command(b, s)
	if err != nil {
		return err
	}
	p, err := launch(ctx, filepath.Join(s.dir, "copier.log"), argv...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.end()) }()
	runs, err := b.copyRounds(ctx, c, p, supplies, r)
	r.runs = append(r.runs, runs...)
	return err
}

// copyRounds lets the loads take turns. A few records of each come first, so that no round includes the start.
func (b *bench) copyRounds(ctx context.Context, c copier, p *process, supplies []*supply, r *connectReport) ([]copyRun, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	listening := make(chan struct{})
	defer func() { cancel(nil); <-listening }()
	go func() {
		defer close(listening)
		for ctx.Err() == nil {
			select {
			case _, open := <-p.lines:
				if !open {
					cancel(p.ended())
				}
			case <-ctx.Done():
			}
		}
	}()
	runs := make([]copyRun, len(supplies))
	for i, f := range supplies {
		runs[i] = copyRun{copier: c.name, peer: c.peer, load: f.load}
		if _, err := f.round(ctx, p.cmd.Process.Pid, int(f.load.partitions)); err != nil {
			return nil, fmt.Errorf("%s: %w", f.load, err)
		}
	}
	for round := range r.warmUp[c.peer] + r.measured {
		for i, f := range supplies {
			x, err := f.round(ctx, p.cmd.Process.Pid, f.load.records)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", f.load, err)
			}
			b.say("%s, %s, round %d: %.3f us per record", c.name, f.load, round+1, x.perRecord())
			if round < r.warmUp[c.peer] {
				runs[i].warmUp = append(runs[i].warmUp, x)
			} else {
				runs[i].measured = append(runs[i].measured, x)
			}
		}
	}
	return runs, nil
}
