/* Writes docs/reference/configuration.md to stdout; `config-docs metrics` docs/reference/metrics.md, `config-docs PROGRAM`
 * that program's man page. */
#include <string.h>

#include "common/metrics.h"
#include "config/config.h"

int main(int argc, char **argv) {
    if (argc == 1)
        config_print_markdown(stdout);
    else if (strcmp(argv[1], "metrics") == 0)
        metrics_print_markdown(stdout);
    else if (!config_print_man(argv[1], stdout))
        return 2;
    return fflush(stdout) == 0 ? 0 : 1;
}
