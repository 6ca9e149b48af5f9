/* stack_switch(run, a, b, c, function, top): see stack.h. The first four arguments stay in their
 * registers. The frame pointer holds the old stack, so debuggers and profilers can unwind through it. */
    .text
    .globl stack_switch
    .hidden stack_switch
    .type stack_switch, %function
    .p2align 4
stack_switch:
    .cfi_startproc
#if defined(__x86_64__)
    push %rbp
    .cfi_def_cfa_offset 16
    .cfi_offset %rbp, -16
    mov %rsp, %rbp
    .cfi_def_cfa_register %rbp
    mov %r9, %rsp
    call *%r8
    leave
    .cfi_def_cfa %rsp, 8
    ret
#elif defined(__aarch64__)
    stp x29, x30, [sp, #-16]!
    .cfi_def_cfa_offset 16
    .cfi_offset x29, -16
    .cfi_offset x30, -8
    mov x29, sp
    .cfi_def_cfa_register x29
    mov sp, x5
    blr x4
    mov sp, x29
    ldp x29, x30, [sp], #16
    .cfi_def_cfa sp, 0
    .cfi_restore x29
    .cfi_restore x30
    ret
#else
#    error "maroon runs on x86-64 and aarch64"
#endif
    .cfi_endproc
    .size stack_switch, . - stack_switch

    .section .note.GNU-stack, "", %progbits
