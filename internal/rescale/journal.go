// SPDX-License-Identifier: Apache-2.0

package rescale

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/plan"
)

// A journal has all that is needed to go on with a rescale whose topics may be gone.
type journal struct {
	Version int            `json:"version"`
	Owner   uint64         `json:"owner"` // the run that has written it last
	App     string         `json:"app"`
	Target  int32          `json:"target"`
	Layout  *layout.Layout `json:"layout"`
	// Stateless says that the application has no internal topics, and keeps no layout.
	Stateless bool `json:"stateless,omitempty"`
	// Before has the application's topics as they were found, and After the numbers of partitions that they get.
	Before map[string]found `json:"before"`
	After  map[string]int32 `json:"after"`
	Moves  []*move          `json:"moves"`
	Notes  []string         `json:"notes"`
	// Switching says that there is no way back.
	Switching bool `json:"switching"`
}

// A found is a topic before the rescale.
type found struct {
	ID         [16]byte `json:"id"`
	Partitions int32    `json:"partitions"`
	Ends       []int64  `json:"ends"`
	// Next is where each partition of a source goes on, and Metadata what is committed there.
	Next     []int64  `json:"next,omitempty"`
	Metadata []string `json:"metadata,omitempty"`
}

// A Role is what a topic is to the application.
type Role string

// The roles.
const (
	Input       Role = "input"
	Backlog     Role = "backlog"
	Repartition Role = "repartition"
	Changelog   Role = "changelog"
)

// A move is a topic that is written anew.
type move struct {
	Topic      string   `json:"topic"`
	Role       Role     `json:"role"`
	Input      string   `json:"input,omitempty"` // of a backlog
	Partitions int32    `json:"partitions"`
	Settings   settings `json:"settings"`
	Copy       *copied  `json:"copy,omitempty"`     // nil until the copy is whole
	Deleting   bool     `json:"deleting,omitempty"` // the old topic may be gone
	Filled     bool     `json:"filled,omitempty"`
}

// A copied says what the copy of a topic has, by partition.
type copied struct {
	Of     []int64 `json:"of"` // the ends of the topic that was copied
	Counts []int64 `json:"counts"`
	Read   []int64 `json:"read,omitempty"` // of an input: so many records at the front were processed already
	Cut    []int64 `json:"cut,omitempty"`  // of a backlog: where its input goes on; nil if that is written anew
}

func (c *copied) records() (n int64) {
	for _, count := range c.Counts {
		n += count
	}
	return n
}

// needless reports whether a topic that is copied need not be made.
func (m *move) needless() bool { return m.Role == Backlog && m.Copy.records() == 0 }

// copyOf names the topic that has the copy.
func (j *job) copyOf(m *move) string {
	return fmt.Sprintf("%s.%d", plan.RescaleTopic(j.app), slices.Index(j.Moves, m))
}

// load reads the journal, nil if there is none.
func (j *job) load(ctx context.Context) (last *journal, err error) {
	if err := j.document(ctx, plan.RescaleTopic(j.app), &last); err != nil {
		return nil, err
	}
	if last != nil && (last.Version != layout.Version || last.Layout == nil) {
		return nil, fmt.Errorf("the rescale of application %s was begun by another version of millrace: go on with that one", j.app)
	}
	return last, nil
}

// claim makes this run the owner of the journal. An earlier run that is still alive ends at its next step.
func (j *job) claim(ctx context.Context) error {
	j.Tell("writing the journal")
	if err := layout.Create(ctx, j.kafka, plan.RescaleTopic(j.app), j.Moves[0].Settings.Replication); err != nil {
		return err
	}
	last, err := j.load(ctx)
	if err != nil {
		return err
	}
	if last == nil && j.Owner != 0 || last != nil && last.Owner != j.Owner {
		return errTakenOver
	}
	j.journal = cmp.Or(last, j.journal)
	j.Owner = j.owner
	return layout.Save(ctx, j.kafka, plan.RescaleTopic(j.app), j.journal)
}

var errTakenOver = errors.New("another run of the command has taken the rescale over")

// step tells of a step, and fails unless this run may take it.
func (j *job) step(ctx context.Context, format string, args ...any) error {
	j.Tell(fmt.Sprintf(format, args...))
	return j.owns(ctx)
}

func (j *job) owns(ctx context.Context) error {
	var last struct{ Owner uint64 }
	err := j.document(ctx, plan.RescaleTopic(j.app), &last)
	if err == nil && last.Owner != j.owner {
		return errTakenOver
	}
	return err
}

// save writes the journal.
func (j *job) save(ctx context.Context) error {
	if err := j.owns(ctx); err != nil {
		return err
	}
	return layout.Save(ctx, j.kafka, plan.RescaleTopic(j.app), j.journal)
}

// saveNowAndThen saves the journal if the last time is a while ago: its size grows with the number of topics, too.
func (j *job) saveNowAndThen(ctx context.Context) error {
	if time.Since(j.saved) < time.Second {
		return nil
	}
	j.saved = time.Now()
	return j.save(ctx)
}

// cleanUp deletes the copies, and the journal last.
func (j *job) cleanUp(ctx context.Context) error {
	var copies []string
	for _, m := range j.Moves {
		copies = append(copies, j.copyOf(m))
		if !j.Switching { // a run that goes on must not believe in them
			m.Copy = nil
		}
	}
	j.Tell("deleting the copies")
	if err := j.save(ctx); err != nil {
		return err
	}
	if err := j.drop(ctx, copies...); err != nil {
		return err
	}
	if err := j.step(ctx, "deleting the journal"); err != nil {
		return err
	}
	return j.drop(ctx, plan.RescaleTopic(j.app))
}
