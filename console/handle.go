// SPDX-License-Identifier: Apache-2.0

package console

import (
	"fmt"
	"net/http"
)

// Handle serves h beside the console's own paths, and guards it like them: by the token, or else by the Host header.
// Requests that a browser sends for another site may only read. The pattern is that of an [http.ServeMux]. Handle
// returns an error if it is invalid, or conflicts with another.
func (c *Console) Handle(pattern string, h http.Handler) (err error) {
	defer func() {
		if problem := recover(); problem != nil { // a ServeMux has no other way to report it
			err = fmt.Errorf("%v", problem)
		}
	}()
	c.mux.Handle(pattern, http.NewCrossOriginProtection().Handler(h))
	return nil
}

// Flush implements [http.Flusher], which the handlers of a program may expect.
func (w *statusWriter) Flush() { _ = w.FlushError() } // the next write reports a failure

// FlushError is what an [http.ResponseController] calls in place of Flush.
func (w *statusWriter) FlushError() error {
	return http.NewResponseController(w.ResponseWriter).Flush()
}
