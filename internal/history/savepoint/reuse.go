// SPDX-License-Identifier: Apache-2.0

package savepoint

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"
)

// The copy of a log is not compacted. So it starts over once it has grown to twice its first file and growthSlack, or
// has maxFiles files.
const growthSlack, maxFiles = 1 << 20, 32

// reuse continues the copies of the previous savepoint in the same directory, where that is safe.
func (t *taker) reuse(ctx context.Context, previous *Savepoint) error {
	const key = "delete.retention.ms"
	configs, err := t.cluster.Kafka.TopicConfigs(ctx, t.Names(func(r Role) bool { return r != Input }), []string{key})
	if err != nil || previous.Cluster != t.Cluster {
		return err
	}
	for _, c := range t.copies {
		was := previous.Topic(c.topic.Name)
		if was == nil || !was.Whole || !c.topic.Whole || was.ID != c.topic.ID || was.ID == [16]byte{} || len(was.Partitions) != len(c.topic.Partitions) {
			continue
		}
		p := &was.Partitions[c.id.Num]
		keepsTombstones, _ := strconv.ParseInt(configs[was.Name][key], 10, 64)
		if time.Since(previous.Time).Milliseconds() >= keepsTombstones/2 || !p.canGrow() || previous.verify(ctx, p.Files) != nil {
			continue
		}
		end, err := t.cluster.Kafka.EpochEnd(ctx, c.id, p.Epoch)
		if err != nil {
			return err
		}
		if end.Offset >= p.End { // otherwise the brokers have lost records that the files have
			c.Files, c.next, c.Epoch = p.Files, p.End, p.Epoch
		}
	}
	return nil
}

// canGrow reports whether another file may be added to the copy of a partition.
func (p *Partition) canGrow() bool {
	var size int64
	for _, f := range p.Files {
		size += f.Size
	}
	return len(p.Files) > 0 && len(p.Files) < maxFiles && size <= 2*p.Files[0].Size+growthSlack && p.Epoch >= 0
}

// removeUnused removes the files of records that an application's savepoint does not name: those of the previous
// savepoint, and of runs that have failed.
func removeUnused(dir, app string) error {
	own, _ := path(dir, app)
	entries, err := os.ReadDir(own)
	if err != nil {
		return err
	}
	used := map[string]bool{}
	if s, err := Open(dir, app); err == nil {
		for _, f := range s.Files() {
			used[f.Name] = true
		}
	} else if slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == manifestName }) {
		return nil // a manifest that cannot be read now may still need its files
	}
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ".sz" && !used[e.Name()] {
			err = errors.Join(err, os.Remove(filepath.Join(own, e.Name())))
		}
	}
	_, _ = os.Remove(own), os.Remove(filepath.Dir(own)) // only if they are empty
	return err
}
