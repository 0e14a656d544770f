// SPDX-License-Identifier: Apache-2.0

package reply

import (
	"io"
	"net/http"
	"strconv"
	"time"
)

// fileBytes is how much of a file is sent at once.
const fileBytes = 256 << 10

// Bytes responds with size bytes from r, and returns how many were sent. The client detects a truncated response by its
// Content-Length.
func Bytes(w http.ResponseWriter, r io.Reader, size int64) (sent int64) {
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Time{}) // the server's read timeout would end the response
	buf := make([]byte, min(size, fileBytes))
	for sent < size {
		n, err := io.ReadFull(r, buf[:min(size-sent, fileBytes)])
		if err != nil {
			panic(http.ErrAbortHandler) // the client sees a truncated response
		}
		_ = control.SetWriteDeadline(time.Now().Add(sendTime)) // not every server supports deadlines
		n, err = w.Write(buf[:n])
		if sent += int64(n); err != nil {
			return sent // the client has disconnected
		}
	}
	return sent
}
