/* The smaller and the larger of two numbers.
 *
 * Each argument is evaluated once. The result has the type of their sum, so -Wconversion reports a
 * mix of signed and unsigned values.
 *
 * Pure. Threads: any. */
#ifndef MAROON_MINMAX_H
#define MAROON_MINMAX_H

#define min_of(a, b) MINMAX_NUMBERED(a, <, b, __COUNTER__)
#define max_of(a, b) MINMAX_NUMBERED(a, >, b, __COUNTER__)

/* The number keeps the variables of nested uses from shadowing each other. */
#define MINMAX_NUMBERED(a, wins, b, number) MINMAX_CHOOSE(a, wins, b, number)
#define MINMAX_CHOOSE(a, wins, b, number)                                       \
    ({                                                                          \
        const typeof((a) + (b)) first_##number = (a), second_##number = (b);    \
        first_##number wins second_##number ? first_##number : second_##number; \
    })

#endif
