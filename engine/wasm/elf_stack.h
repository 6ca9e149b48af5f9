/* elf_stack: marks a shared object as not needing an executable stack.
 *
 * tcc writes no PT_GNU_STACK header, and without one the loader assumes an executable stack: glibc
 * before 2.41 makes all stacks of the process executable, and later versions refuse the object.
 *
 * Threads: any. */
#ifndef MAROON_WASM_ELF_STACK_H
#define MAROON_WASM_ELF_STACK_H

#include <stdbool.h>

/* Adds the header to the file unless it has one. Returns false, with errno, if the file cannot be
 * changed or is not an ELF object (ENOEXEC). */
bool elf_stack_mark(const char *path);

#endif
