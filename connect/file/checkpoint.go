// SPDX-License-Identifier: Apache-2.0

package file

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/encoding/formats"
)

// A checkpoint records how far the source has read a file, and how to recognize the file again. It is stored as the
// position of a [connect.Part].
type checkpoint struct {
	formats.Position
	Path  string `json:"filename"`
	Stamp stamp  `json:"file"`
	Born  int64  `json:"born,string,omitempty"` // the file's creation time; see birth
	Whole bool   `json:"whole,omitempty"`       // the file was read to its end, as of this Stamp
	// Earlier holds the checkpoints of other files that begin with the same text. It is set only in the checkpoint that
	// is stored under [identity].byBeginning.
	Earlier []checkpoint `json:"earlier,omitempty"`
}

// An identity holds the three keys (parts) under which a file's checkpoint is stored. Each key contains the file's
// beginning, a hash of its first lines. The beginning also selects the task that reads the file, so a renamed file
// stays with its task, and no two tasks write the same part.
type identity struct {
	beginning   uint64
	byName      connect.Part // finds a file that has grown, or that an editor has rewritten
	byInode     connect.Part // finds a file that was renamed
	byBeginning connect.Part // finds a file that was copied or compressed
}

func identify(e entry, beginning uint64) identity {
	begins := fmt.Sprintf("%016x", beginning)
	with := func(field, value string) connect.Part {
		text, _ := json.Marshal(map[string]string{"begins": begins, field: value}) // strings always encode
		return connect.Part(text)
	}
	return identity{beginning, with("filename", e.path), with("inode", strconv.FormatUint(e.Inode, 10)), connect.PartOf("begins", begins)}
}

// checkpoints reads and writes the checkpoints of a task. It remembers those that it has marked, because
// [connect.Output] returns only committed positions.
type checkpoints struct {
	out    connect.Output
	marked map[connect.Part]checkpoint
}

// maxAlike is how many checkpoints are kept under one byBeginning part. Several files can have the same beginning, such
// as logs that start with the same banner.
const maxAlike = 4

// mark stores a checkpoint under all three parts of id. Any of the three writes may commit, so the first must suffice
// alone. That is the byInode part, which finds the file even after a rename. An error does not skip the remaining
// writes, because it may only mean that the task is stopping.
func (p *checkpoints) mark(id identity, at checkpoint) error {
	others, err := p.get(id.byBeginning)
	if err != nil {
		return err
	}
	others = slices.DeleteFunc(others, func(other checkpoint) bool {
		return other.Path == at.Path || at.Stamp.Inode != 0 && other.Stamp.Inode == at.Stamp.Inode
	})
	latest := at
	latest.Earlier = others[:min(len(others), maxAlike-1)]
	p.marked[id.byInode], p.marked[id.byName], p.marked[id.byBeginning] = at, at, latest
	return cmp.Or(p.out.Mark(id.byInode, at), p.out.Mark(id.byName, at), p.out.Mark(id.byBeginning, latest))
}

// forget deletes the old checkpoint of a renamed file, so that a new file with the old name is not mistaken for it.
func (p *checkpoints) forget(id identity, old checkpoint) error {
	was := identify(entry{path: old.Path, stamp: old.Stamp}, id.beginning)
	for _, part := range [...]connect.Part{was.byName, was.byInode, was.byBeginning} {
		all, err := p.get(part)
		if err != nil {
			return err
		}
		var position any // nil deletes the part
		if all = slices.DeleteFunc(all, old.same); len(all) > 0 {
			all[0].Earlier = all[1:]
			p.marked[part], position = all[0], all[0]
		} else {
			p.marked[part] = checkpoint{}
		}
		if err := p.out.Mark(part, position); err != nil {
			return err
		}
	}
	return nil
}

func (p checkpoint) same(other checkpoint) bool {
	return other.Path == p.Path && other.Offset == p.Offset && other.Stamp == p.Stamp
}

func (p *checkpoints) commit() error {
	clear(p.marked)
	return p.out.Commit()
}

// get returns the checkpoints stored under a part.
func (p *checkpoints) get(part connect.Part) (_ []checkpoint, err error) {
	at, ok := p.marked[part]
	if !ok {
		ok, err = p.out.Position(part, &at)
	}
	if !ok || err != nil || at.Path == "" { // a checkpoint without a path was deleted by forget
		return nil, err
	}
	earlier := at.Earlier
	at.Earlier = nil
	return append([]checkpoint{at}, earlier...), nil
}

// candidates returns the checkpoints that may belong to a file, highest offset first.
func (p *checkpoints) candidates(id identity) (all []checkpoint, _ error) {
	for _, part := range [...]connect.Part{id.byName, id.byInode, id.byBeginning} {
		found, err := p.get(part)
		if err != nil {
			return nil, err
		}
		for _, at := range found {
			if !slices.ContainsFunc(all, at.same) {
				all = append(all, at)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b checkpoint) int { return cmp.Compare(b.Offset, a.Offset) })
	return all, nil
}

// A decision says what to do with a file.
type decision struct {
	read     bool        // read the file; the watch's reader is already at the right position
	original string      // if the file is skipped because it is a copy, the path of the original
	moved    *checkpoint // the checkpoint that the file inherits from its old name
}

// errLater asks the scan to visit the file again, after all other files.
var errLater = errors.New("the file's place may be that of another file")

// resume decides where to resume reading a file. It picks the furthest checkpoint that fits, and treats the file as new
// if none does. To fit, the file must contain the text that was read up to the checkpoint. Another file's checkpoint
// fits only if that other file no longer has the text, as after a rename.
//
// In ambiguous cases, resume returns errLater. On the scan's final visit to the file (the flag last), the option
// "replaced.files" decides instead.
func (w *watch) resume(f *opened, id identity, thorough, last bool) (found decision, _ error) {
	candidates, err := w.checkpoints.candidates(id)
	if err != nil {
		return found, err
	}
	if i := slices.IndexFunc(candidates, func(at checkpoint) bool { return at.Whole && at.Stamp == f.stamp && at.Path == f.path }); i >= 0 {
		w.reader.Remember(candidates[i].Position)
		return found, nil
	}
	var changed, doubtful *checkpoint
	for _, at := range candidates {
		own := at.Path == f.path
		rel := f.relation(at)
		if !own && rel == unrelated {
			continue
		}
		switch err := w.reader.Open(f.fromStart(), at.Position, thorough || !own); {
		case errors.Is(err, formats.ErrChanged):
			if own {
				changed = cmp.Or(changed, &at)
			}
			continue
		case errors.Is(err, formats.ErrUnfinished):
			return found, nil
		case err != nil || own && (at.Offset == 0 || f.is(at) || f.sibling && !f.missed):
			return decision{read: true}, err
		case own || rel == unsure:
			doubtful = cmp.Or(doubtful, &at)
			continue
		}
		if doubtful != nil && doubtful.Offset > at.Offset {
			break
		}
		switch moved, copied, err := w.takesOver(f, at); {
		case err != nil:
			return found, err
		case moved:
			w.task.Log.Info("a file was renamed; reading continues under its new name", "file", f.path, "was", at.Path, "line", at.Line)
			// Move the checkpoint to the new name, unless the file seems to be an editor's backup.
			if !f.sibling || rotatedName(at.Path, f.path) {
				found.moved = &at
			}
			return decision{read: true, moved: found.moved}, w.reader.Open(f.fromStart(), at.Position, false)
		case copied:
			found.original = at.Path
		}
	}
	if f.sibling && !f.missed || found.original != "" {
		return found, nil
	}
	from := formats.Position{}
	switch asks := w.Replaced == formats.Stop && !f.sibling; {
	case !last && (doubtful != nil || changed != nil):
		return found, errLater
	case doubtful != nil && asks:
		return found, formats.Replaced(f.path, doubtful.Position)
	case doubtful != nil && w.Replaced == formats.Resume:
		from = doubtful.Position
	case changed != nil && asks && changed.Format != formats.Lines: // no error for lines: logs often begin alike
		return found, formats.Edited(f.path, changed.Position)
	case changed != nil:
		w.task.Log.Warn("a file has changed before its stored position; reading it from the start", "file", f.path)
	}
	return decision{read: true}, w.reader.Open(f.fromStart(), from, false)
}

// takesOver handles a file f that contains the text that was read up to another file's checkpoint. It reports whether f
// inherits the checkpoint (moved), or is only a copy of the other file (copied). w.reader must be positioned at the
// checkpoint.
func (w *watch) takesOver(f *opened, at checkpoint) (moved, copied bool, err error) {
	if f.Inode != 0 && f.is(at) && rotatedName(at.Path, f.path) {
		// If the old path still has the same inode, f is a hard link and was not renamed.
		if info, err := os.Stat(at.Path); err != nil || inode(info) != f.Inode {
			return true, false, nil
		}
	}
	copied = f.sibling || f.path == at.Path+".gz" || f.Inode != 0 && f.Inode == at.Stamp.Inode
	var next []byte
	if copied && at.Offset < commonBytes {
		if next, err = w.reader.Ahead(commonBytes); err != nil {
			return false, false, err
		}
	}
	stays, err := w.stillHas(at, next)
	return !stays, copied, err
}

// is reports whether f is the checkpoint's file, or an unchanged copy of it, as after a volume is remounted.
func (f *opened) is(at checkpoint) bool {
	was := at.Stamp
	return f.Inode == was.Inode && !differ(f.born, at.Born) || f.path == at.Path && f.Size == was.Size && f.Modified == was.Modified
}

// A relation says whether a file is a checkpoint's file under a new name, judging by names and metadata and not by the
// text.
type relation int

const (
	unrelated relation = iota
	unsure
	related
)

// relation compares f with the checkpoint's file. It does not rely on the inode alone: two files that are dropped into
// a directory one after the other may have the same text, and the second may reuse the inode of the first.
func (f *opened) relation(at checkpoint) relation {
	was := at.Stamp
	switch {
	case f.sibling || f.Inode == was.Inode && f.Modified == was.Modified,
		strings.HasSuffix(f.path, ".gz") && !strings.HasSuffix(at.Path, ".gz"),
		strings.HasPrefix(f.path, at.Path+".") || strings.HasPrefix(f.path, at.Path+"-"):
		return related
	case !f.is(at) || f.Size <= was.Size:
		return unrelated
	case f.born != 0 && (f.born == at.Born || f.born <= was.Modified) || rotatedName(at.Path, f.path):
		return related
	}
	return unsure
}

// commonBytes is how much text a rotated file and its successor may have in common, such as a header or a banner.
const commonBytes = 4 << 10

// stillHas reports whether a checkpoint's file still exists, still contains the text that was read, and continues with
// the given bytes. If the file ends partway through those bytes, it also counts, unless it has been replaced or
// truncated since the checkpoint.
func (w *watch) stillHas(at checkpoint, next []byte) (bool, error) {
	f, err := w.open(entry{path: at.Path})
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer f.file.Close()
	if f.stamp == at.Stamp {
		return true, nil
	}
	err = w.reader.Open(f.fromStart(), at.Position, false)
	if _, other := errors.AsType[*formats.FileError](err); other || errors.Is(err, formats.ErrChanged) || errors.Is(err, formats.ErrUnfinished) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	next = bytes.TrimRight(next, " \t\r\n]") // people overwrite trailing space and "]" when they add records
	has, err := w.reader.Ahead(len(next))
	renewed := f.Inode != at.Stamp.Inode || f.Size < at.Stamp.Size
	return bytes.HasPrefix(next, has) && (len(has) == len(next) || !renewed), err
}
