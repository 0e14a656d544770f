// SPDX-License-Identifier: Apache-2.0

//go:build linux && !race

package socket

// frames follows a stream of frames, each behind its length as a big-endian uint32.
type frames struct {
	left   int64  // bytes of the current frame that are still to come
	length uint32 // of the next frame, as far as it has come
	got    int    // bytes of length
}

// pass notes the next bytes of the stream.
func (f *frames) pass(b []byte) {
	for len(b) > 0 {
		if f.left > 0 {
			n := min(f.left, int64(len(b)))
			f.left, b = f.left-n, b[n:]
			continue
		}
		f.length, f.got, b = f.length<<8|uint32(b[0]), f.got+1, b[1:]
		if f.got == 4 {
			*f = frames{left: int64(f.length)}
		}
	}
}
