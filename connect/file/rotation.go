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
	"github.com/millrace/millrace/internal/encoding/formats"
)

// An observation is the state in which a task last saw a file that matches the source's path. Even an empty file has
// one. By comparing the directory with the observation, the task finds the files that log rotation has created since.
type observation struct {
	Stamp  stamp  `json:"file"`
	Born   int64  `json:"born,string,omitempty"`
	Tail   uint32 `json:"tail.crc"`
	Begins uint64 `json:"begins,string,omitempty"` // hash of the file's first lines; 0 if the file had no record yet
}

// observationPart returns the key under which the observation of a path is stored, as a source position. Each task has
// its own key, because any task may be the one that reads a rotated file.
func (w *watch) observationPart(path string) connect.Part {
	text, _ := json.Marshal(map[string]string{"seen": path, "task": strconv.Itoa(w.task.Index)}) // strings always encode
	return connect.Part(text)
}

var (
	serial = regexp.MustCompile(`^[._-]\d[\d._T:-]*$`)
	date   = regexp.MustCompile(`\d{4}[._-]?\d\d[._-]?\d\d`)
)

// rotatedName reports whether path is a name that log rotation would give to the file named live. For app.log, such
// names are app.log.1, app.log-20240501.gz, app-2024-05-01.log and app.1.log. A data file with a plain number in its
// name, such as orders_2.csv, does not count.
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

// observe returns the current state of a file. The result grown reports whether it is the same file as in the last
// observation, either unchanged or appended to.
func (w *watch) observe(e entry, last observation) (now observation, grown bool, _ error) {
	f, err := w.open(e)
	if err != nil {
		return now, false, err
	}
	defer f.file.Close()
	f.growing = !e.sibling // so that a file with only a header gets no Begins hash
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

// tailSum returns the checksum of the last tailBytes before the offset end, as far as they can be read.
func (o *opened) tailSum(end int64) uint32 {
	tail := make([]byte, max(0, min(end, tailBytes)))
	n, _ := o.file.ReadAt(tail, end-int64(len(tail))) // on an error, the short read gives a different sum
	return crc32.ChecksumIEEE(tail[:n])
}

// findMissed finds the files that log rotation has split off the live file since the last observation. It looks for
// them among the siblings, the similarly named files in the directory, and flags them as missed so that the source
// reads them. It returns the new observation, which the caller stores after reading these files. The error reports that
// a rotated file was deleted before it was read.
func (w *watch) findMissed(live entry, siblings []*entry) (_ *observation, gap error) {
	var last observation
	known, err := w.out.Position(w.observationPart(live.path), &last)
	if err != nil {
		return nil, err
	}
	now, grown, unreadable := w.observe(live, last)
	switch {
	// Leave an unreadable file to watch.visit, which reports it. Leave a file that was replaced since the listing to
	// the next listing.
	case unreadable != nil || now.Stamp.Inode != live.Inode:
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

// copies reports whether the two files begin with the same text. That happens midway through a rotation, when the live
// file has been copied to e but not yet truncated.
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
