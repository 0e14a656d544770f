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

// REDUCE sets y, which is x or has it as its low half, to the remainder of 64 bytes plus the bytes behind them.
#define REDUCE(at, from, x, y) \
	XORL   AX, AX            \
	CRC32Q (at+0)(from), AX  \
	CRC32Q (at+8)(from), AX  \
	CRC32Q (at+16)(from), AX \
	CRC32Q (at+24)(from), AX \
	CRC32Q (at+32)(from), AX \
	CRC32Q (at+40)(from), AX \
	CRC32Q (at+48)(from), AX \
	CRC32Q (at+56)(from), AX \
	VMOVD  AX, x             \
	VPXOR  (at+64)(from), y, y

// NARROWSTEP is STEP for registers of 32 or 16 bytes, without AVX-512.
#define NARROWSTEP(factors, tmp, acc, input) \
	VPCLMULQDQ $0x00, factors, acc, tmp \
	VPCLMULQDQ $0x11, factors, acc, acc \
	VPXOR      input, tmp, tmp          \
	VPXOR      tmp, acc, acc

// func foldHalf(window *[256]byte, b []byte, factors *[2]uint64)
TEXT ·foldHalf(SB), NOSPLIT, $0-40
	MOVQ           window+0(FP), DI
	MOVQ           b_base+8(FP), SI
	MOVQ           b_len+16(FP), CX
	MOVQ           factors+32(FP), AX
	VBROADCASTI128 (AX), Y4
	REDUCE(0, DI, X0, Y0)
	VMOVDQU        96(DI), Y1
	REDUCE(128, DI, X2, Y2)
	VMOVDQU        224(DI), Y3

next:
	PREFETCHT0 2048(SI)
	PREFETCHT0 2112(SI)
	PREFETCHT0 2176(SI)
	PREFETCHT0 2240(SI)
	REDUCE(0, SI, X6, Y6)
	NARROWSTEP(Y4, Y5, Y0, Y6)
	NARROWSTEP(Y4, Y5, Y1, 96(SI))
	REDUCE(128, SI, X6, Y6)
	NARROWSTEP(Y4, Y5, Y2, Y6)
	NARROWSTEP(Y4, Y5, Y3, 224(SI))
	ADDQ $256, SI
	SUBQ $256, CX
	JG   next

	VPXOR   Y4, Y4, Y4
	VMOVDQU Y4, 0(DI)
	VMOVDQU Y4, 32(DI)
	VMOVDQU Y0, 64(DI)
	VMOVDQU Y1, 96(DI)
	VMOVDQU Y4, 128(DI)
	VMOVDQU Y4, 160(DI)
	VMOVDQU Y2, 192(DI)
	VMOVDQU Y3, 224(DI)
	VZEROUPPER
	RET

// func foldQuarter(window *[256]byte, b []byte, factors *[2]uint64)
TEXT ·foldQuarter(SB), NOSPLIT, $0-40
	MOVQ    window+0(FP), DI
	MOVQ    b_base+8(FP), SI
	MOVQ    b_len+16(FP), CX
	MOVQ    factors+32(FP), AX
	VMOVDQU (AX), X8
	REDUCE(0, DI, X0, X0)
	VMOVDQU 80(DI), X1
	VMOVDQU 96(DI), X2
	VMOVDQU 112(DI), X3
	REDUCE(128, DI, X4, X4)
	VMOVDQU 208(DI), X5
	VMOVDQU 224(DI), X6
	VMOVDQU 240(DI), X7

next:
	PREFETCHT0 2048(SI)
	PREFETCHT0 2112(SI)
	PREFETCHT0 2176(SI)
	PREFETCHT0 2240(SI)
	REDUCE(0, SI, X10, X10)
	NARROWSTEP(X8, X9, X0, X10)
	NARROWSTEP(X8, X9, X1, 80(SI))
	NARROWSTEP(X8, X9, X2, 96(SI))
	NARROWSTEP(X8, X9, X3, 112(SI))
	REDUCE(128, SI, X10, X10)
	NARROWSTEP(X8, X9, X4, X10)
	NARROWSTEP(X8, X9, X5, 208(SI))
	NARROWSTEP(X8, X9, X6, 224(SI))
	NARROWSTEP(X8, X9, X7, 240(SI))
	ADDQ $256, SI
	SUBQ $256, CX
	JG   next

	VPXOR   X8, X8, X8
	VMOVDQU Y8, 0(DI)
	VMOVDQU Y8, 32(DI)
	VMOVDQU X0, 64(DI)
	VMOVDQU X1, 80(DI)
	VMOVDQU X2, 96(DI)
	VMOVDQU X3, 112(DI)
	VMOVDQU Y8, 128(DI)
	VMOVDQU Y8, 160(DI)
	VMOVDQU X4, 192(DI)
	VMOVDQU X5, 208(DI)
	VMOVDQU X6, 224(DI)
	VMOVDQU X7, 240(DI)
	VZEROUPPER
	RET

// func hasVPCLMULQDQ() bool
TEXT ·hasVPCLMULQDQ(SB), NOSPLIT, $0-1
	MOVL  $7, AX
	XORL  CX, CX
	CPUID
	BTL   $10, CX
	SETCS ret+0(FP)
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
