// SPDX-License-Identifier: Apache-2.0

package flow

// A Handle hides a [Stream] from programs. kstream.KStream and kstream.Grouped are defined as Handle, so a pointer
// conversion gives the other packages of this module access to their stream.
type Handle struct {
	stream *Stream // a pointer keeps the generic methods small
}

// NewHandle returns a Handle of s.
func NewHandle(s *Stream) *Handle { return &Handle{s} }

// Stream returns the stream of h.
func (h *Handle) Stream() *Stream { return h.stream }
