#include "textflag.h"

// clock_gettime, called as a C function, with clockOffset added to CLOCK_REALTIME.
TEXT gettime<>(SB), NOSPLIT|NOFRAME, $0
	MOVD	R0, R2
	MOVD	$113, R8 // SYS_clock_gettime
	SVC
	CBNZW	R2, done
	MOVD	$·clockOffset(SB), R2
	MOVD	(R2), R2
	MOVD	(R1), R3
	ADD	R2, R3
	MOVD	R3, (R1)
done:
	RET

DATA ·wrongClock(SB)/8, $gettime<>(SB)
GLOBL ·wrongClock(SB), RODATA, $8
