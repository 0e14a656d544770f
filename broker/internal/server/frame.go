// SPDX-License-Identifier: Apache-2.0

package server

import (
	"time"

	"github.com/millrace/millrace/broker/internal/memory"
)

// A frame is a raw request without its length prefix. Call the method done when buf is no longer needed.
type frame struct {
	buf     []byte
	pooled  *[]byte // buf's handle in the pool of memory.GetBuffer; nil if buf came from f.buffers
	ahead   bool    // buf was borrowed from f.buffers ahead of the data, which is still arriving
	buffers *memory.Frames
	charge  *memory.FrameCharge
	arrived time.Time // when its length prefix arrived
}

// markArrived records that the frame has arrived completely, or never will.
func (f *frame) markArrived() {
	if f.ahead {
		f.buffers.Arrived(f.buf)
	}
	f.ahead = false
}

func (f *frame) done() {
	f.markArrived()
	f.giveBack()
	f.buf, f.pooled = nil, nil
	f.charge.Release()
}

// grow makes room for n more bytes of a frame whose total length is size. If possible it makes room for the whole frame
// at once, because growing a long frame step by step would leave several times its length as garbage.
func (f *frame) grow(n, size int) {
	has := len(f.buf)
	if has+n <= cap(f.buf) {
		return
	}
	if size >= memory.LongFrame {
		if b := f.buffers.Lend(size); b != nil {
			f.moveTo(b)
			f.ahead = true
			return
		}
	}
	room := max(has+n, has+has/2)
	if room > size/3*2 {
		room = size
	}
	grown := make([]byte, has, max(room, has+n))
	copy(grown, f.buf)
	f.buf = grown
}

// moveTo moves the frame to b, which is empty.
func (f *frame) moveTo(b []byte) {
	b = append(b, f.buf...)
	f.giveBack()
	f.buf, f.pooled = b, nil
}

// giveBack returns buf to where it came from.
func (f *frame) giveBack() {
	if f.pooled == nil || cap(f.buf) >= memory.LongFrame {
		f.buffers.Keep(f.buf)
		return
	}
	*f.pooled = f.buf
	memory.PutBuffer(f.pooled)
}
