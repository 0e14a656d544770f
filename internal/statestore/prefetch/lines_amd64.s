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
