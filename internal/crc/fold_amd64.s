// SPDX-License-Identifier: Apache-2.0

//go:build !purego

#include "textflag.h"

// STEP multiplies the halves of each 16 bytes of acc by the factors in Z4, and adds both products to 64 bytes of input.
#define STEP(acc, tmp, at) \
	VPCLMULQDQ $0x00, Z4, acc, tmp \
	VPCLMULQDQ $0x11, Z4, acc, acc \
	VPTERNLOGD $0x96, at(SI), tmp, acc

// func fold(window *[256]byte, b []byte, factors *[2]uint64)
TEXT ·fold(SB), NOSPLIT, $0-40
	MOVQ            window+0(FP), DI
	MOVQ            b_base+8(FP), SI
	MOVQ            b_len+16(FP), CX
	MOVQ            factors+32(FP), AX
	VBROADCASTI32X4 (AX), Z4
	VMOVDQU64       0(DI), Z0
	VMOVDQU64       64(DI), Z1
	VMOVDQU64       128(DI), Z2
	VMOVDQU64       192(DI), Z3

next:
	STEP(Z0, Z5, 0)
	STEP(Z1, Z6, 64)
	STEP(Z2, Z7, 128)
	STEP(Z3, Z8, 192)
	ADDQ $256, SI
	SUBQ $256, CX
	JG   next

	VMOVDQU64 Z0, 0(DI)
	VMOVDQU64 Z1, 64(DI)
	VMOVDQU64 Z2, 128(DI)
	VMOVDQU64 Z3, 192(DI)
	VZEROUPPER
	RET

// func finish(window *[256]byte) uint32
TEXT ·finish(SB), NOSPLIT, $0-12
	MOVQ window+0(FP), SI
	XORL AX, AX
	XORL CX, CX

next:
	CRC32Q (SI)(CX*8), AX
	INCL   CX
	CMPL   CX, $32
	JL     next
	MOVL   AX, ret+8(FP)
	RET
