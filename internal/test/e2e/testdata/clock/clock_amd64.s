#include "textflag.h"

// clock_gettime, called as a C function, with clockOffset added to CLOCK_REALTIME.
TEXT gettime<>(SB), NOSPLIT|NOFRAME, $0
	MOVQ	$228, AX // SYS_clock_gettime
	SYSCALL
	TESTL	DI, DI
	JNE	done
	MOVQ	·clockOffset(SB), CX
	ADDQ	CX, (SI)
done:
	RET

DATA ·wrongClock(SB)/8, $gettime<>(SB)
GLOBL ·wrongClock(SB), RODATA, $8
