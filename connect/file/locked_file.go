// SPDX-License-Identifier: Apache-2.0

package file

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// A ledger holds the offsets up to which a sink's file has been written, so that each record is written exactly once.
// It is stored next to the sink's file, as .NAME.offsets.
type ledger struct {
	Offsets []written `json:"offsets"`
	// Appending is set while a task appends, and holds the file's end from before the append. If a task takes the lock
	// and finds Appending set, the append was interrupted, and the task truncates the file to undo it. The file is
	// never truncated otherwise, so text that people have added to it is kept.
	Appending *end `json:"appending,omitempty"`
}

// written records how far a connector has written a partition.
type written struct {
	Connector string `json:"connector"`
	Topic     string `json:"topic"`
	TopicID   string `json:"topic.id,omitempty"`
	Partition int32  `json:"partition"`
	Next      int64  `json:"offset"`
}

// An end describes the end of a file before an append.
type end struct {
	Length int64  `json:"length"`
	Tail   uint32 `json:"crc"` // CRC of the last tailBytes, to recognize the file
}

const tailBytes = 1024

func (l *ledger) index(connector string, p connect.Partition) int {
	return slices.IndexFunc(l.Offsets, func(w written) bool {
		return w.Partition == p.Number && w.Topic == p.Topic && w.Connector == connector
	})
}

// get returns the next offset of a partition. It ignores an offset that was stored for an earlier topic with the same
// name.
func (l *ledger) get(connector string, p connect.Partition, topicID string) (int64, bool) {
	i := l.index(connector, p)
	if i < 0 || topicID != "" && l.Offsets[i].TopicID != "" && l.Offsets[i].TopicID != topicID {
		return 0, false
	}
	return l.Offsets[i].Next, true
}

// set stores the next offset of a partition. A negative offset deletes it.
func (l *ledger) set(connector string, p connect.Partition, topicID string, next int64) {
	if i := l.index(connector, p); i >= 0 {
		l.Offsets = slices.Delete(l.Offsets, i, i+1)
	}
	if next >= 0 {
		l.Offsets = append(l.Offsets, written{connector, p.Topic, topicID, p.Number, next})
	}
}

// A lockedFile is a sink's file and its ledger, while one task holds their lock.
type lockedFile struct {
	*writer
	file   vfs.File
	size   int64
	ledger ledger
}

func (w *writer) beside(ending string) string {
	return filepath.Join(filepath.Dir(w.path), "."+filepath.Base(w.path)+ending)
}

// withLock locks the file, undoes any unfinished append, and calls do.
func (w *writer) withLock(ctx context.Context, do func(*lockedFile) error) error {
	held, err := lock(ctx, w.disk, w.beside(".lock"))
	if err != nil {
		return err
	}
	defer held.Close()
	t := &lockedFile{writer: w}
	if t.file, err = w.disk.OpenFile(w.path, os.O_RDWR|os.O_CREATE, 0o644); err != nil {
		return err
	}
	if t.size, err = t.file.Size(); err == nil {
		err = t.load()
	}
	if err == nil && t.ledger.Appending != nil {
		err = t.cutBack(*t.ledger.Appending)
	}
	if err == nil {
		err = do(t)
	}
	return errors.Join(err, t.file.Close())
}

func (t *lockedFile) load() error {
	name := t.beside(".offsets")
	text, err := readFile(t.disk, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err == nil {
		err = json.Unmarshal(text, &t.ledger)
	}
	if err != nil {
		return fmt.Errorf("read %s (without this file, the group's offsets are used): %w", name, err)
	}
	return nil
}

func (t *lockedFile) save() error {
	text, _ := json.Marshal(t.ledger) // numbers and strings always encode
	return replaceFile(t.disk, t.beside(".offsets"), append(text, '\n'))
}

func (t *lockedFile) read(from, to int64) ([]byte, error) {
	text := make([]byte, to-from)
	if from == to {
		return text, nil
	}
	_, err := t.file.ReadAt(text, from)
	return text, err
}

func (t *lockedFile) tail(length int64) ([]byte, error) {
	return t.read(max(0, length-tailBytes), length)
}

func (t *lockedFile) cutBack(to end) error {
	if to.Length >= 0 && to.Length < t.size {
		tail, err := t.tail(to.Length)
		if err != nil {
			return err
		}
		if crc32.ChecksumIEEE(tail) == to.Tail {
			t.task.Log.Info("truncating an unfinished append", "file", t.path, "bytes", t.size-to.Length)
			if err := t.file.Truncate(to.Length); err != nil {
				return err
			}
			t.size = to.Length
		}
	}
	// Sync even if nothing was truncated here: a process may have been killed between its truncation and its sync.
	if err := t.file.Sync(); err != nil {
		return err
	}
	t.ledger.Appending = nil
	return t.save()
}

// append appends text to the file, and calls the function advance, which updates the ledger's offsets. After a crash,
// either both changes take effect or neither does.
func (t *lockedFile) append(text []byte, advance func()) error {
	tail, err := t.tail(t.size)
	if err != nil {
		return err
	}
	if t.gzipped() {
		if text, err = t.member(text); err != nil {
			return err
		}
	} else if len(tail) > 0 && tail[len(tail)-1] != '\n' {
		text = append([]byte{'\n'}, text...)
	}
	t.ledger.Appending = &end{t.size, crc32.ChecksumIEEE(tail)}
	if err := t.save(); err != nil {
		return err
	}
	if _, err = t.file.WriteAt(text, t.size); err == nil {
		err = t.file.Sync()
	}
	if err != nil {
		return errors.Join(err, t.file.Truncate(t.size)) // if the disk is full, this frees space for the ledger
	}
	advance()
	t.ledger.Appending = nil
	return t.save()
}
