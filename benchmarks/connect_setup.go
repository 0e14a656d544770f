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

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

// A copierSetup is a running copier with its brokers. The copier reads from the broker at address from, or from the
// file, and writes to the broker at address to.
type copierSetup struct {
	copier    copier
	dir, file string
	from, to  string

	pid   int
	feeds []*copyFeed
	runs  []copyRun      // one per feed
	stops []func() error // one per process or client that was started
}

// open starts the brokers and the copier, and copies a few records of each load, so that no round includes startup.
// fail is called if the copier exits. The caller must call close, even after an error.
func (s *copierSetup) open(ctx context.Context, b *bench, fail func(error)) error {
	b.runs++
	s.dir = filepath.Join(b.dir, fmt.Sprint("connect-", b.runs))
	s.file = filepath.Join(s.dir, "lines.txt")
	if err := errors.Join(os.Mkdir(s.dir, 0o755), os.WriteFile(s.file, nil, 0o644)); err != nil {
		return err
	}
	for name, addr := range map[string]*string{"west": &s.from, "east": &s.to} {
		n, err := rig.StartBundled(ctx, b.bin, filepath.Join(s.dir, name), "--flush", "os")
		if err != nil {
			return err
		}
		*addr, s.stops = n.Addr, append(s.stops, n.Stop)
	}
	for _, l := range copyLoads(s.copier.part, b.scale) {
		f, err := openFeed(ctx, s, l)
		if err != nil {
			return err
		}
		s.feeds, s.runs = append(s.feeds, f), append(s.runs, copyRun{copier: s.copier.name, peer: s.copier.peer, load: l})
		s.stops = append(s.stops, func() error { f.close(); return nil })
	}
	if err := s.launch(ctx, b, fail); err != nil {
		return err
	}
	for _, f := range s.feeds {
		if _, err := f.round(ctx, s.pid, int(f.load.partitions)); err != nil {
			return fmt.Errorf("%s: %w", f.load, err)
		}
	}
	return nil
}

func (s *copierSetup) launch(ctx context.Context, b *bench, fail func(error)) error {
	argv, err := s.copier.command(b, s)
	if err != nil {
		return err
	}
	p, err := rig.Launch(ctx, filepath.Join(s.dir, "copier.log"), argv...)
	if err != nil {
		return err
	}
	var watcher sync.WaitGroup
	over := make(chan struct{})
	watcher.Go(func() {
		for open := true; open; {
			select {
			case _, open = <-p.Lines():
			case <-over:
				return
			}
		}
		fail(p.Err())
	})
	s.pid, s.stops = p.PID(), append(s.stops, func() error { close(over); watcher.Wait(); return p.Stop() })
	return nil
}

// round runs the load with the given index once.
func (s *copierSetup) round(ctx context.Context, load int, measured bool) (copyRound, error) {
	f, rounds := s.feeds[load], &s.runs[load].warmUp
	if measured {
		rounds = &s.runs[load].measured
	}
	x, err := f.round(ctx, s.pid, f.load.records)
	*rounds = append(*rounds, x)
	return x, err
}

// close stops everything and joins its errors to err. After any error it keeps the directory with the logs.
func (s *copierSetup) close(err error) error {
	for _, stop := range slices.Backward(s.stops) {
		err = errors.Join(err, stop())
	}
	if err != nil {
		return err
	}
	return os.RemoveAll(s.dir)
}
