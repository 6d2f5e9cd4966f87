#include "go_asm.h"
#include "textflag.h"

#define SYS_write 1
#define SYS_clone 56
#define SYS_exit 60
#define CLONE_VM 0x100
#define SIGCHLD 17

// func cloneShared(first *step, status uintptr, buffer *uintptr) (pid, errno uintptr)
TEXT ·cloneShared(SB), NOSPLIT, $0-40
	MOVQ first+0(FP), BX
	MOVQ status+8(FP), R12
	MOVQ buffer+16(FP), R13
	MOVQ $(CLONE_VM|SIGCHLD), DI
	XORQ SI, SI
	XORQ DX, DX
	XORQ R10, R10
	XORQ R8, R8
	MOVQ $SYS_clone, AX
	SYSCALL
	TESTQ AX, AX
	JEQ  child
	JMI  refused
	MOVQ AX, pid+24(FP)
	MOVQ $0, errno+32(FP)
	RET

refused:
	NEGQ AX
	MOVQ $0, pid+24(FP)
	MOVQ AX, errno+32(FP)
	RET

child:
	MOVQ step_trap(BX), AX
	MOVQ (step_args+0)(BX), DI
	MOVQ (step_args+8)(BX), SI
	MOVQ (step_args+16)(BX), DX
	MOVQ (step_args+24)(BX), R10
	SYSCALL
	MOVQ step_want(BX), CX
	ADDQ $step__size, BX
	CMPQ CX, $-1 // anyResult
	JEQ  child
	CMPQ CX, AX
	JEQ  child

	NEGQ AX
	MOVQ AX, (R13)
	MOVQ R12, DI
	MOVQ R13, SI
	MOVQ $8, DX
	MOVQ $SYS_write, AX
	SYSCALL

exit:
	MOVQ $const_exitNotStarted, DI
	MOVQ $SYS_exit, AX
	SYSCALL
	JMP  exit
