// SPDX-License-Identifier: Apache-2.0

//go:build !purego

package crc

import (
	"encoding/binary"

	"golang.org/x/sys/cpu"
)

const (
	windowBytes = 256
	// From these lengths on, fold and its narrower forms are faster than hash/crc32.
	leastFolded, leastHalfFolded = 4 * windowBytes, 8 * windowBytes
	// mostFolded bounds the bytes of a call of assembly, which the runtime cannot preempt.
	mostFolded = 1 << 20
)

var (
	canFold = cpu.X86.HasAVX2 && cpu.X86.HasSSE42 && cpu.X86.HasPCLMULQDQ
	vectors = canFold && hasVPCLMULQDQ()
	wide    = vectors && cpu.X86.HasAVX512F
	// factors move the two halves of 16 bytes ahead by a window. A product of bit-reversed numbers is one bit short,
	// and a factor in the low half of 64 bits counts as x^32 times itself.
	factors = [2]uint64{uint64(afterZeros(one, windowBytes+4)) << 1, uint64(afterZeros(one, windowBytes-4)) << 1}
)

// updateFront is [Update] for as much of the front of b as carry-less multiplication takes. It returns the rest too.
//
// A checksum is a remainder of polynomials. So a window over the first bytes can be multiplied by the power of x that
// moves it onto the next bytes, and be added to those, until one window with the same remainder is left.
func updateFront(sum uint32, b []byte) (_ uint32, rest []byte) {
	if !canFold || len(b) < leastFolded || !wide && len(b) < leastHalfFolded {
		return sum, b
	}
	window := [windowBytes]byte(b)
	binary.LittleEndian.PutUint32(window[:], binary.LittleEndian.Uint32(b)^^sum) // a checksum is the inverted remainder
	for b = b[windowBytes:]; len(b) >= windowBytes; {
		n := min(len(b), mostFolded) &^ (windowBytes - 1)
		switch {
		case wide:
			fold(&window, b[:n], &factors)
		case vectors:
			foldHalf(&window, b[:n], &factors)
		default:
			foldQuarter(&window, b[:n], &factors)
		}
		b = b[n:]
	}
	return ^finish(&window), b
}

// fold moves the window over b, whose length is a positive multiple of the window's.
//
//go:noescape
func fold(window *[256]byte, b []byte, factors *[2]uint64)

// foldHalf is fold without AVX-512. There multiplying is no faster than the CRC32 instruction, but both can run at once.
// So that instruction reduces every other 64 bytes to a remainder, which is added to the bytes behind them.
//
//go:noescape
func foldHalf(window *[256]byte, b []byte, factors *[2]uint64)

// foldQuarter is foldHalf for processors that multiply only 16 bytes at a time.
//
//go:noescape
func foldQuarter(window *[256]byte, b []byte, factors *[2]uint64)

// hasVPCLMULQDQ asks a processor with AVX2. Package cpu reports the instruction only together with AVX-512.
func hasVPCLMULQDQ() bool

// finish returns the remainder of the window.
//
//go:noescape
func finish(window *[256]byte) uint32
