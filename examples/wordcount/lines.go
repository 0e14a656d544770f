// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"bytes"
	"io"
	"unicode/utf8"
)

// maxLine is the longest piece, in bytes, that is sent as one line.
const maxLine = 256 << 10

// eachLine calls f for each line of r. It passes the line without its line ending, and the number of bytes read so far,
// including that ending. line is valid only during the call. A line longer than maxLine is split at a word boundary.
func eachLine(r io.Reader, f func(line []byte, end int64) error) error {
	var end int64
	sc := bufio.NewScanner(r)
	sc.Buffer(make([]byte, maxLine), maxLine)
	sc.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		n, line := nextLine(data, atEOF)
		end += int64(n)
		return n, line, nil
	})
	for sc.Scan() {
		if err := f(sc.Bytes(), end); err != nil {
			return err
		}
	}
	return sc.Err()
}

// nextLine returns the length of the first line of data, including its line ending, and the line without that ending. A
// length of 0 means that more data is needed.
func nextLine(data []byte, atEOF bool) (int, []byte) {
	if i := bytes.IndexByte(data, '\n'); i >= 0 {
		return i + 1, bytes.TrimSuffix(data[:i:i], []byte{'\r'})
	}
	if len(data) < maxLine && !atEOF || len(data) == 0 {
		return 0, nil
	}
	n := len(data)
	if !atEOF {
		for n > 1 && (data[n-1] >= utf8.RuneSelf || letter(data[n-1])) {
			n--
		}
		if n == 1 {
			n = len(data) // split a single word that fills the buffer
		}
	}
	return n, data[:n:n]
}
