#include "gateway/outside/secrets.h"

#include <stdlib.h>
#include <string.h>

bool secrets_add(struct secrets *s, const char *text) {
    size_t place = 0;
    for (size_t i = 0; i < s->count; i++)
        if (!strcmp(s->texts[i], text))
            return true;
    char **texts = realloc(s->texts, (s->count + 1) * sizeof texts[0]);
    char *copy = texts ? strdup(text) : NULL;
    if (texts)
        s->texts = texts;
    if (!copy)
        return false;
    while (place < s->count && strlen(texts[place]) >= strlen(text))
        place++;
    memmove(texts + place + 1, texts + place, (s->count - place) * sizeof texts[0]);
    texts[place] = copy;
    s->count++;
    return true;
}

void secrets_remove(struct secrets *s, const char *text) {
    for (size_t i = 0; i < s->count; i++) {
        if (strcmp(s->texts[i], text) != 0)
            continue;
        explicit_bzero(s->texts[i], strlen(s->texts[i]));
        free(s->texts[i]);
        memmove(s->texts + i, s->texts + i + 1, (--s->count - i) * sizeof s->texts[0]);
        return;
    }
}

void secrets_end(struct secrets *s) {
    for (size_t i = 0; i < s->count; i++) {
        explicit_bzero(s->texts[i], strlen(s->texts[i]));
        free(s->texts[i]);
    }
    free(s->texts);
    *s = (struct secrets){0};
}

void secrets_hide(const struct secrets *s, char *text) {
    const size_t least = SECRETS_LEAST_BYTES / 2;
    size_t length = strlen(text), hidden = 0;
    for (size_t i = 0; i < s->count; i++) {
        size_t begun = strlen(s->texts[i]);
        begun = begun < length ? begun : length;
        while (begun >= least && memcmp(text + length - begun, s->texts[i], begun) != 0)
            begun--;
        if (begun >= least && begun > hidden)
            hidden = begun;
    }
    memset(text + length - hidden, '*', hidden);
    for (size_t i = 0; i < s->count; i++)
        for (char *at = text; (at = strstr(at, s->texts[i])); at += strlen(s->texts[i]))
            memset(at, '*', strlen(s->texts[i]));
}
