// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

const (
	mirrorPart, filePart = "mirror", "file"
	// copyTimeout bounds one round, including the start of the copier.
	copyTimeout = 3 * time.Minute
)

// connect measures programs that copy records into a topic.
func (b *bench) connect(ctx context.Context, r *report) error {
	parts := b.parts
	for _, part := range parts {
		if part != mirrorPart && part != filePart {
			return fmt.Errorf("connect has the parts mirror and file, not %q", part)
		}
	}
	results := &connectReport{warmUp: map[bool]int{false: 1, true: 4}, measured: 7}
	defer results.write(r)
	if b.quick {
		results.warmUp[true], results.measured = 1, 1
	}
	var errs []error
	for _, part := range []string{mirrorPart, filePart} {
		if len(parts) == 0 || slices.Contains(parts, part) {
			errs = append(errs, b.compareCopiers(ctx, part, results, r))
		}
	}
	return errors.Join(errs...)
}

// compareCopiers lets the copiers of a part take turns, so that a slow minute of the machine slows all of them.
func (b *bench) compareCopiers(ctx context.Context, part string, plan *connectReport, r *report) (err error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var stages []*copierSetup
	for _, c := range copiers() {
		if c.part != part || !b.selects(c.side()) {
			continue
		}
		if c.peer && b.connectJars == "" {
			if err := b.prepareConnect(r); err != nil {
				return err
			}
		}
		s := &copierSetup{copier: c}
		defer func() { err = s.close(err) }()
		if err := s.open(ctx, b, fail); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		stages = append(stages, s)
	}
	for round := -max(plan.warmUp[true], plan.warmUp[false]); round < plan.measured; round++ {
		for i, load := range copyLoads(part, b.scale) {
			for _, s := range stages {
				if round < -plan.warmUp[s.copier.peer] {
					continue
				}
				x, err := s.round(ctx, i, round >= 0)
				if err != nil {
					return fmt.Errorf("%s, %s: %w", s.copier.name, load, err)
				}
				b.logf("%s, %s: %.3f µs per record", s.copier.name, load, x.perRecord())
			}
		}
	}
	for _, s := range stages {
		plan.runs = append(plan.runs, s.runs...)
	}
	return nil
}

// prepareConnect makes sure that the jars of Kafka Connect are present.
func (b *bench) prepareConnect(r *report) error {
	dir, err := kafkanode.Jars("connect-"+connectVersion, "Kafka Connect "+connectVersion, "benchmarks", "peers", "connect", "pom.xml")
	if err != nil {
		return fmt.Errorf("the comparison needs Kafka Connect: %w", err)
	}
	b.connectJars = filepath.Join(dir, "*")
	r.note("Kafka Connect and MirrorMaker 2 %s", connectVersion)
	return kafkanode.WriteLogging(filepath.Join(b.dir, "log4j2.yaml"))
}
