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
	"github.com/millrace/millrace/connect/internal/formats"
)

// A place is how far a file was read.
type place struct {
	formats.Position
	Path  string `json:"filename"`
	Stamp stamp  `json:"file"`
	Born  int64  `json:"born,string,omitempty"` // see birth
	Whole bool   `json:"whole,omitempty"`       // nothing is left while the file has this stamp
	// Earlier are the places of other files with the same beginning. Only the part of the beginning has them.
	Earlier []place `json:"earlier,omitempty"`
}

// An identity is the three parts under which a file's place is kept. Each has a hash of the file's beginning, which also
// chooses the task: so a file stays with its task whatever it is called, and no two tasks write one part.
type identity struct {
	beginning   uint64
	byName      connect.Part // finds a file that has grown, or that an editor has saved anew
	byInode     connect.Part // finds one that was renamed
	byBeginning connect.Part // finds one that was copied or compressed
}

func identify(e entry, beginning uint64) identity {
	begins := fmt.Sprintf("%016x", beginning)
	with := func(field, value string) connect.Part {
		text, _ := json.Marshal(map[string]string{"begins": begins, field: value}) // strings always encode
		return connect.Part(text)
	}
	return identity{beginning, with("filename", e.path), with("inode", strconv.FormatUint(e.Inode, 10)), connect.PartOf("begins", begins)}
}

// places are the positions of an output, with those that are marked and may not be committed yet.
type places struct {
	out    connect.Output
	marked map[connect.Part]place
}

// alike is how many files with one beginning are known by that alone, such as logs that start with the same banner.
const alike = 4

// mark may commit after each part. The inode's goes first, since it is found under the old name and the new. The others
// follow also after an error, which may only say that the task is stopped.
func (p *places) mark(id identity, at place) error {
	others, err := p.get(id.byBeginning)
	if err != nil {
		return err
	}
	others = slices.DeleteFunc(others, func(other place) bool {
		return other.Path == at.Path || at.Stamp.Inode != 0 && other.Stamp.Inode == at.Stamp.Inode
	})
	latest := at
	latest.Earlier = others[:min(len(others), alike-1)]
	p.marked[id.byInode], p.marked[id.byName], p.marked[id.byBeginning] = at, at, latest
	return cmp.Or(p.out.Mark(id.byInode, at), p.out.Mark(id.byName, at), p.out.Mark(id.byBeginning, latest))
}

// forget drops the place of a file that goes on under another name, so that a new file under the old name is not taken for it.
func (p *places) forget(id identity, old place) error {
	was := identify(entry{path: old.Path, stamp: old.Stamp}, id.beginning)
	for _, part := range [...]connect.Part{was.byName, was.byInode, was.byBeginning} {
		all, err := p.get(part)
		if err != nil {
			return err
		}
		var position any // nil forgets the part
		if all = slices.DeleteFunc(all, old.same); len(all) > 0 {
			all[0].Earlier = all[1:]
			p.marked[part], position = all[0], all[0]
		} else {
			p.marked[part] = place{}
		}
		if err := p.out.Mark(part, position); err != nil {
			return err
		}
	}
	return nil
}

func (p place) same(other place) bool {
	return other.Path == p.Path && other.Offset == p.Offset && other.Stamp == p.Stamp
}

func (p *places) commit() error {
	clear(p.marked)
	return p.out.Commit()
}

// get returns the places that a part has.
func (p *places) get(part connect.Part) (_ []place, err error) {
	at, ok := p.marked[part]
	if !ok {
		ok, err = p.out.Position(part, &at)
	}
	if !ok || err != nil || at.Path == "" { // without a path it was forgotten
		return nil, err
	}
	earlier := at.Earlier
	at.Earlier = nil
	return append([]place{at}, earlier...), nil
}

// candidates returns the places that may be a file's, the furthest first.
func (p *places) candidates(id identity) (all []place, _ error) {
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
	slices.SortStableFunc(all, func(a, b place) int { return cmp.Compare(b.Offset, a.Offset) })
	return all, nil
}

// A finding says what to do with a file.
type finding struct {
	read     bool   // the reader is at the place where the file goes on
	original string // of a file that is left alone as a copy
	moved    *place // the place that the file takes over from another name
}

// errLater asks for another visit after those of the other files.
var errLater = errors.New("the file's place may be that of another file")

// resume finds where a file goes on: at the furthest place whose text it has, and which is its own or that of a file
// that no longer has this text. Otherwise the file is new. If it may be either, the option "replaced.files" decides,
// but only on the last visit of a round.
func (w *watch) resume(f *opened, id identity, thorough, last bool) (found finding, _ error) {
	candidates, err := w.places.candidates(id)
	if err != nil {
		return found, err
	}
	if i := slices.IndexFunc(candidates, func(at place) bool { return at.Whole && at.Stamp == f.stamp && at.Path == f.path }); i >= 0 {
		w.reader.Remember(candidates[i].Position)
		return found, nil
	}
	var changed, doubtful *place
	for _, at := range candidates {
		own := at.Path == f.path
		kin := f.kinship(at)
		if !own && kin == unrelated {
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
		case err != nil || own && (at.Offset == 0 || f.is(at) || f.aside && !f.missed):
			return finding{read: true}, err
		case own || kin == unsure:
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
			if !f.aside || rotatedName(at.Path, f.path) { // and not an editor's backup
				found.moved = &at
			}
			return finding{read: true, moved: found.moved}, w.reader.Open(f.fromStart(), at.Position, false)
		case copied:
			found.original = at.Path
		}
	}
	if f.aside && !f.missed || found.original != "" {
		return found, nil
	}
	from := formats.Position{}
	switch asks := w.Replaced == formats.Stop && !f.aside; {
	case !last && (doubtful != nil || changed != nil):
		return found, errLater
	case doubtful != nil && asks:
		return found, formats.Replaced(f.path, doubtful.Position)
	case doubtful != nil && w.Replaced == formats.Resume:
		from = doubtful.Position
	case changed != nil && asks && changed.Format != formats.Lines: // a log often begins with the same line
		return found, formats.Edited(f.path, changed.Position)
	case changed != nil:
		w.task.Log.Warn("a file has changed before its stored position; reading it from the start", "file", f.path)
	}
	return finding{read: true}, w.reader.Open(f.fromStart(), from, false)
}

// takesOver reports whether a file that has the text of another's place goes on there, or else is a copy of that file.
// The reader is at the place.
func (w *watch) takesOver(f *opened, at place) (moved, copied bool, err error) {
	if f.Inode != 0 && f.is(at) && rotatedName(at.Path, f.path) {
		if info, err := os.Stat(at.Path); err != nil || inode(info) != f.Inode { // or else it is a hard link
			return true, false, nil
		}
	}
	copied = f.aside || f.path == at.Path+".gz" || f.Inode != 0 && f.Inode == at.Stamp.Inode
	var next []byte
	if copied && at.Offset < commonBytes {
		if next, err = w.reader.Ahead(commonBytes); err != nil {
			return false, false, err
		}
	}
	stays, err := w.stillHas(at, next)
	return !stays, copied, err
}

// is reports whether a file is the one that had a place, or an unchanged copy, as after a volume is mounted anew.
func (f *opened) is(at place) bool {
	was := at.Stamp
	return f.Inode == was.Inode && !differ(f.born, at.Born) || f.path == at.Path && f.Size == was.Size && f.Modified == was.Modified
}

// A kinship says whether more than its text speaks for a file being the one that had a place under another name.
type kinship int

const (
	unrelated kinship = iota
	unsure
	related
)

// kinship does not go by the inode alone: two files that are dropped into a folder one after the other may have the same
// text, and the second may get the inode of the first.
func (f *opened) kinship(at place) kinship {
	was := at.Stamp
	switch {
	case f.aside || f.Inode == was.Inode && f.Modified == was.Modified,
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

// commonBytes is how much text a rotated file and its successor may have in common: a header, or a banner.
const commonBytes = 4 << 10

// stillHas reports whether the file of a place is still there with the text that was read, and with next behind it. It may
// lack the end of next, unless it was replaced or truncated.
func (w *watch) stillHas(at place, next []byte) (bool, error) {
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
	next = bytes.TrimRight(next, " \t\r\n]") // people replace these when they add records
	has, err := w.reader.Ahead(len(next))
	renewed := f.Inode != at.Stamp.Inode || f.Size < at.Stamp.Size
	return bytes.HasPrefix(next, has) && (len(has) == len(next) || !renewed), err
}
