// SPDX-License-Identifier: Apache-2.0

package file

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/internal/formats"
)

// An observation is the state in which a task last saw a file that matches the path, even an empty file. It shows which
// rotated files have appeared since.
type observation struct {
	Stamp  stamp  `json:"file"`
	Born   int64  `json:"born,string,omitempty"`
	Tail   uint32 `json:"tail.crc"`
	Begins uint64 `json:"begins,string,omitempty"` // 0 if the file had no record yet
}

// observationPart returns the part that stores an observation. Each task has its own, because any task may be the one
// that reads a rotated file.
func (w *watch) observationPart(path string) connect.Part {
	text, _ := json.Marshal(map[string]string{"seen": path, "task": strconv.Itoa(w.task.Index)}) // strings always encode
	return connect.Part(text)
}

var (
	serial = regexp.MustCompile(`^[._-]\d[\d._T:-]*$`)
	date   = regexp.MustCompile(`\d{4}[._-]?\d\d[._-]?\d\d`)
)

// rotatedName reports whether path is a rotated name of live: app.log.1, app.log-20240501.gz, app-2024-05-01.log or
// app.1.log. A data file with a plain number in its name, such as orders_2.csv, is a separate file.
func rotatedName(live, path string) bool {
	path = strings.TrimSuffix(path, ".gz")
	if rest, ok := strings.CutPrefix(path, live); ok {
		return serial.MatchString(rest)
	}
	ext := filepath.Ext(live)
	rest, hasStem := strings.CutPrefix(path, strings.TrimSuffix(live, ext))
	rest, hasExt := strings.CutSuffix(rest, ext)
	return hasStem && hasExt && serial.MatchString(rest) && (date.MatchString(rest) || formats.Of(formats.Auto, live) == formats.Lines)
}

// observe returns the current state of a path, and whether it is still the file of the last observation, at most
// appended to.
func (w *watch) observe(e entry, last observation) (now observation, grown bool, _ error) {
	f, err := w.open(e)
	if err != nil {
		return now, false, err
	}
	defer f.file.Close()
	f.growing = !e.sibling // a header alone does not count as a beginning
	now = observation{Stamp: f.stamp, Born: f.born, Tail: f.tailSum(f.Size)}
	begins, ok, err := formats.Beginning(f.fromStart(), w.Format, w.Reading)
	if ok {
		now.Begins = begins
	}
	grown = now.sameFile(last) && last.Begins != 0 && f.Size >= last.Stamp.Size && f.tailSum(last.Stamp.Size) == last.Tail
	return now, grown, err
}

func (l observation) sameFile(other observation) bool {
	return l.Stamp.Inode == other.Stamp.Inode && !differ(l.Born, other.Born)
}

// tailSum returns the checksum of the bytes before end, as far as they can be read.
func (o *opened) tailSum(end int64) uint32 {
	tail := make([]byte, max(0, min(end, tailBytes)))
	n, _ := o.file.ReadAt(tail, end-int64(len(tail))) // fewer bytes give another sum
	return crc32.ChecksumIEEE(tail[:n])
}

// findMissed marks the files that live was rotated to since the last observation, so that they are read even without a
// checkpoint. It returns the new observation, which the caller stores after reading them. The error reports that a
// rotated file is gone.
func (w *watch) findMissed(live entry, siblings []*entry) (_ *observation, gap error) {
	var last observation
	known, err := w.out.Position(w.observationPart(live.path), &last)
	if err != nil {
		return nil, err
	}
	now, grown, unreadable := w.observe(live, last)
	switch {
	case unreadable != nil || now.Stamp.Inode != live.Inode: // visit reports an unreadable file; the next listing has a new inode
		return nil, nil
	case !known || grown:
		return &now, nil
	}
	missed, found := 0, last.Begins == 0
	for _, e := range siblings {
		if e.Modified < last.Stamp.Modified || !rotatedName(live.path, e.path) {
			continue
		}
		there, _, err := w.observe(*e, last)
		if err != nil {
			continue // it may be another program's file, or be gone
		}
		found = found || there.Begins == last.Begins
		if there.Begins != 0 && (e.Modified > last.Stamp.Modified || e.Inode == last.Stamp.Inode) && !w.copies(*e, live) {
			e.missed, missed = true, missed+1
		}
	}
	if missed > 0 && !found && !now.sameFile(last) && w.Replaced == formats.Stop && w.task.Owns(connect.PartOf("filename", live.path)) {
		gap = &formats.FileError{Name: live.path, Err: fmt.Errorf(
			"it was rotated more often than old files are kept, so records after byte %d may be lost: put the rotated files back, or set replaced.files=resume to continue",
			last.Stamp.Size)}
	}
	return &now, gap
}

// copies reports whether live begins with the same text as e, as it does after a copy and before its truncation.
func (w *watch) copies(e, live entry) bool {
	var heads [2][]byte
	for i, e := range [...]entry{e, live} {
		f, err := w.open(e)
		if err != nil {
			return false
		}
		if err = w.reader.Open(f.fromStart(), formats.Position{}, false); err == nil {
			heads[i], err = w.reader.Ahead(commonBytes)
		}
		if errors.Join(err, f.file.Close()) != nil {
			return false
		}
	}
	return strings.HasPrefix(string(heads[1]), string(heads[0]))
}

// differ reports whether two creation times are both known and different.
func differ(a, b int64) bool { return a != 0 && b != 0 && a != b }
