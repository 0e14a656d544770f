// SPDX-License-Identifier: Apache-2.0

//go:build !purego

#include "textflag.h"

// func lines(p unsafe.Pointer, n int)
TEXT ·lines(SB), NOSPLIT, $0-16
	MOVQ       p+0(FP), AX
	MOVQ       n+8(FP), CX
	PREFETCHT0 (AX)
	PREFETCHT0 -1(AX)(CX*1)
	SHRQ       $1, CX
	PREFETCHT0 (AX)(CX*1)
	RET

// func forLater(p unsafe.Pointer, n int)
TEXT ·forLater(SB), NOSPLIT, $0-16
	MOVQ p+0(FP), AX
	MOVQ n+8(FP), CX

next:
	PREFETCHT1 (AX)
	ADDQ       $64, AX
	SUBQ       $64, CX
	JG         next
	RET

// PREFETCHW is that instruction for at(AX), which Go's assembler lacks.
#define PREFETCHW(at) BYTE $0x0f; BYTE $0x0d; BYTE $0x88; LONG $at

// func forWrite(p unsafe.Pointer, at int)
TEXT ·forWrite(SB), NOSPLIT, $0-16
	MOVQ p+0(FP), AX
	ADDQ at+8(FP), AX
	PREFETCHW(0)
	PREFETCHW(64)
	PREFETCHW(128)
	PREFETCHW(192)
	RET
