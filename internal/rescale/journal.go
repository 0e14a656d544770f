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
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/plan"
)

// A journal holds everything needed to resume a rescale, even after the old topics were deleted.
type journal struct {
	Version int            `json:"version"`
	Owner   uint64         `json:"owner"` // the run that wrote it last
	App     string         `json:"app"`
	Target  int32          `json:"target"`
	Layout  *layout.Layout `json:"layout"`
	// Stateless is true if the application has no internal topics, and therefore no layout topic.
	Stateless bool `json:"stateless,omitempty"`
	// Before holds the application's topics as they were at the start, and After their new partition counts.
	Before map[string]oldTopic `json:"before"`
	After  map[string]int32    `json:"after"`
	Moves  []*move             `json:"moves"`
	Notes  []string            `json:"notes"`
	// Switching is true once the copies are complete and the rescale can't be canceled any more.
	Switching bool `json:"switching"`
}

// An oldTopic is the state of a topic before the rescale.
type oldTopic struct {
	ID         [16]byte `json:"id"`
	Partitions int32    `json:"partitions"`
	Ends       []int64  `json:"ends"`
	// Next is the offset at which each partition of a source resumes, and Metadata is the metadata committed with it.
	Next     []int64  `json:"next,omitempty"`
	Metadata []string `json:"metadata,omitempty"`
}

// A Role is the purpose of a topic in the application.
type Role string

// The roles.
const (
	Input       Role = "input"
	Backlog     Role = "backlog"
	Repartition Role = "repartition"
	Changelog   Role = "changelog"
)

// A move describes a topic that the rescale rewrites, and how far the rewrite has got.
type move struct {
	Topic      string              `json:"topic"`
	Role       Role                `json:"role"`
	Input      string              `json:"input,omitempty"` // for a backlog: its input topic
	Partitions int32               `json:"partitions"`
	Settings   topicadmin.Settings `json:"settings"`
	Copy       *copyResult         `json:"copy,omitempty"`     // nil until the copy is complete
	Deleting   bool                `json:"deleting,omitempty"` // the old topic may already be deleted
	Filled     bool                `json:"filled,omitempty"`
}

// A copyResult describes the copy of a topic, by partition.
type copyResult struct {
	Of     []int64 `json:"of"` // the end offsets of the topic that was copied
	Counts []int64 `json:"counts"`
	Read   []int64 `json:"read,omitempty"` // for an input: the number of already processed records at the front
	Cut    []int64 `json:"cut,omitempty"`  // for a backlog: its input's next offsets; nil if the input is rewritten
}

func (c *copyResult) records() (n int64) {
	for _, count := range c.Counts {
		n += count
	}
	return n
}

// isEmptyBacklog reports whether m is a backlog without records, whose topic need not be created.
func (m *move) isEmptyBacklog() bool { return m.Role == Backlog && m.Copy.records() == 0 }

// copyOf returns the name of the topic that holds the copy for m.
func (j *job) copyOf(m *move) string {
	return fmt.Sprintf("%s.%d", plan.RescaleTopic(j.app), slices.Index(j.Moves, m))
}

// load reads the journal. It returns nil if there is none.
func (j *job) load(ctx context.Context) (last *journal, err error) {
	if err := j.Document(ctx, plan.RescaleTopic(j.app), &last); err != nil {
		return nil, err
	}
	if last != nil && (last.Version != layout.Version || last.Layout == nil) {
		return nil, fmt.Errorf("the rescale of application %s was started by another version of millrace: resume it with that version", j.app)
	}
	return last, nil
}

// claim makes this run the owner of the journal. An earlier run that is still alive fails at its next step.
func (j *job) claim(ctx context.Context) error {
	j.Progress("writing the journal")
	if err := layout.Create(ctx, j.Kafka, plan.RescaleTopic(j.app), j.Moves[0].Settings.Replication); err != nil {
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
	return layout.Save(ctx, j.Kafka, plan.RescaleTopic(j.app), j.journal)
}

var errTakenOver = errors.New("another run of the command has taken the rescale over")

// step reports the next step to the user, and fails if this run has lost ownership of the journal.
func (j *job) step(ctx context.Context, format string, args ...any) error {
	j.Progress(fmt.Sprintf(format, args...))
	return j.owns(ctx)
}

func (j *job) owns(ctx context.Context) error {
	var last struct{ Owner uint64 }
	err := j.Document(ctx, plan.RescaleTopic(j.app), &last)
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
	return layout.Save(ctx, j.Kafka, plan.RescaleTopic(j.app), j.journal)
}

// saveNowAndThen saves the journal at most once a second. The journal grows with the number of topics, so saving it
// after every topic would take quadratic time.
func (j *job) saveNowAndThen(ctx context.Context) error {
	if time.Since(j.saved) < time.Second {
		return nil
	}
	j.saved = time.Now()
	return j.save(ctx)
}

// cleanUp deletes the copies, and then the journal.
func (j *job) cleanUp(ctx context.Context) error {
	var copies []string
	for _, m := range j.Moves {
		copies = append(copies, j.copyOf(m))
		if !j.Switching { // a resumed run must not rely on the deleted copies
			m.Copy = nil
		}
	}
	j.Progress("deleting the copies")
	if err := j.save(ctx); err != nil {
		return err
	}
	if err := j.Drop(ctx, copies...); err != nil {
		return err
	}
	if err := j.step(ctx, "deleting the journal"); err != nil {
		return err
	}
	return j.Drop(ctx, plan.RescaleTopic(j.app))
}
