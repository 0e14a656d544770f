// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"bytes"

	"github.com/cespare/xxhash/v2"

	"github.com/millrace/millrace/connect/fileopt"
)

// lineLength returns the index of the first CR or LF, or len(data). It searches in chunks, so that a file without any
// LF is not scanned to its end for each line.
func lineLength(data []byte) int {
	const piece = 1024
	for from := 0; from < len(data); from += piece {
		part := data[from:min(from+piece, len(data))]
		lf := bytes.IndexByte(part, '\n')
		if lf >= 0 {
			part = part[:lf]
		}
		if cr := bytes.IndexByte(part, '\r'); cr >= 0 {
			return from + cr
		}
		if lf >= 0 {
			return from + lf
		}
	}
	return len(data)
}

// lineEnd returns the length of the line end that data begins with, or 0.
func lineEnd(data []byte) int {
	switch {
	case len(data) == 0:
		return 0
	case data[0] == '\r' && len(data) > 1 && data[1] == '\n':
		return 2
	case data[0] == '\r' || data[0] == '\n':
		return 1
	}
	return 0
}

func countLineEnds(data []byte) int64 {
	return int64(bytes.Count(data, []byte("\n")) + bytes.Count(data, []byte("\r")) - bytes.Count(data, []byte("\r\n")))
}

func blank(line []byte) bool {
	for _, b := range line {
		if b != ' ' && b != '\t' && b != endOfDOSFile {
			return false
		}
	}
	return true
}

const endOfDOSFile = 0x1a

// Beginning returns a hash that identifies a file by its first line, or for CSV by its first two lines. The hash stays
// the same when the file grows, is renamed or is compressed. The result ok is false if the file does not have those
// lines yet.
func Beginning(f File, format string, o fileopt.Reading) (hash uint64, ok bool, _ error) {
	t, err := openText(f, o.Encoding)
	if err != nil {
		return 0, false, err
	}
	head := make([]byte, 1024)
	n, err := t.fill(head)
	if err != nil {
		return 0, false, err
	}
	whole := n == len(head) || t.final
	format = Of(format, f.Name)
	lines, sum := 1, xxhash.New()
	if format == CSV && len(o.Columns) == 0 {
		lines = 2
	}
	for data := head[:n]; len(data) > 0 && lines > 0; {
		line := data[:lineLength(data)]
		data = data[len(line):]
		ended := len(data) > 0
		// Hash only up to the first "}", because a JSON array may be a single line that keeps growing.
		if format == JSON || format == JSONL {
			first, _, closed := bytes.Cut(line, []byte("}"))
			line, ended = bytes.Trim(first, "[{, \t"), ended || closed
		}
		if !ended && !whole {
			break
		}
		if data = data[lineEnd(data):]; !blank(line) {
			_, _ = sum.Write(line) // hash writes never fail
			lines--
		}
	}
	return sum.Sum64(), lines == 0 || whole && n > 0, nil
}
