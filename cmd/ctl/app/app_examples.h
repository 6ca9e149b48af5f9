/* app_examples: the examples that are built into maroonctl. ctl/app/embed_examples.py generates the table from
 * examples/index.txt. Constant data; any thread. */
#ifndef MAROON_CTL_APP_EXAMPLES_H
#define MAROON_CTL_APP_EXAMPLES_H

struct app_example_file {
    const char *path; /* relative to the project; NULL ends the list */
    const char *text;
    const char *origin; /* the example whose name the path and the text use */
};

struct app_example {
    const char *language; /* NULL ends the list */
    const char *name, *description;
    const struct app_example_file *files;
};

extern const struct app_example app_examples[];
extern const char app_example_names[]; /* separated by spaces */

#endif
