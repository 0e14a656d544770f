// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
)

// A stage is a copier at work: it reads the broker from, or the file, and writes to the broker to.
type stage struct {
	copier    copier
	dir, file string
	from, to  string

	pid      int
	supplies []*supply
	runs     []copyRun      // one for each supply
	stops    []func() error // of all that was started
}

// open starts brokers and copier, and has a few records of each load copied, so that no round includes the start.
// fail is called when the copier ends. close must follow, also after an error.
func (s *stage) open(ctx context.Context, b *bench, fail func(error)) error {
	b.runs++
	s.dir = filepath.Join(b.dir, fmt.Sprint("connect-", b.runs))
	s.file = filepath.Join(s.dir, "lines.txt")
	if err := errors.Join(os.Mkdir(s.dir, 0o755), os.WriteFile(s.file, nil, 0o644)); err != nil {
		return err
	}
	for name, addr := range map[string]*string{"west": &s.from, "east": &s.to} {
		n, err := b.startOursIn(ctx, filepath.Join(s.dir, name))
		if err != nil {
			return err
		}
		*addr, s.stops = n.addr, append(s.stops, n.stop)
	}
	for _, l := range copyLoads(s.copier.part, b.scale) {
		f, err := openSupply(ctx, s, l)
		if err != nil {
			return err
		}
		s.supplies, s.runs = append(s.supplies, f), append(s.runs, copyRun{copier: s.copier.name, peer: s.copier.peer, load: l})
		s.stops = append(s.stops, func() error { f.close(); return nil })
	}
	if err := s.launch(ctx, b, fail); err != nil {
		return err
	}
	for _, f := range s.supplies {
		if _, err := f.round(ctx, s.pid, int(f.load.partitions)); err != nil {
			return fmt.Errorf("%s: %w", f.load, err)
		}
	}
	return nil
}

func (s *stage) launch(ctx context.Context, b *bench, fail func(error)) error {
	argv, err := s.copier.command(b, s)
	if err != nil {
		return err
	}
	p, err := launch(ctx, filepath.Join(s.dir, "copier.log"), argv...)
	if err != nil {
		return err
	}
	var watcher sync.WaitGroup
	over := make(chan struct{})
	watcher.Go(func() {
		for open := true; open; {
			select {
			case _, open = <-p.lines:
			case <-over:
				return
			}
		}
		fail(p.ended())
	})
	s.pid, s.stops = p.cmd.Process.Pid, append(s.stops, func() error { close(over); watcher.Wait(); return p.end() })
	return nil
}

// round runs the load with an index once.
func (s *stage) round(ctx context.Context, load int, measured bool) (copyRound, error) {
	f, rounds := s.supplies[load], &s.runs[load].warmUp
	if measured {
		rounds = &s.runs[load].measured
	}
	x, err := f.round(ctx, s.pid, f.load.records)
	*rounds = append(*rounds, x)
	return x, err
}

// close stops all, and adds its errors to err. The folder with the logs stays if there is any.
func (s *stage) close(err error) error {
	for _, stop := range slices.Backward(s.stops) {
		err = errors.Join(err, stop())
	}
	if err != nil {
		return err
	}
	return os.RemoveAll(s.dir)
}
