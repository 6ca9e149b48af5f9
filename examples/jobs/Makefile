# jobs.wasm is the module that you deploy. jobs.so is a native build of it, for tests and gdb.
SOURCES = jobs.c
CFLAGS ?= -O2 -g -Wall -Wextra -Wno-unused-parameter -Werror=implicit-function-declaration
MAROONCTL ?= maroonctl

# Written under another name first, because a program may have the old file loaded.
# -Bsymbolic keeps a function such as timer_create from resolving to the C library's.
jobs.so: $(SOURCES) jobs_main.c jobs.h FORCE
	$(CC) $(CFLAGS) $(APP_CFLAGS) -fPIC -shared -Wl,-Bsymbolic -o $@.new $(SOURCES) jobs_main.c -lm
	mv $@.new $@

jobs.wasm: $(SOURCES) jobs_main.c jobs.h FORCE
	CFLAGS="$(CFLAGS)" $(MAROONCTL) app wasm $@ $(SOURCES) jobs_main.c

jobs.h jobs_main.c &: jobs.proto FORCE
	protoc $(APP_PROTOC) -I. --maroon_out=. jobs.proto

clean:
	rm -f jobs.wasm jobs.so jobs.so.new jobs.h jobs_main.c

# Every build starts from scratch, so no change to a header, an import or a flag is missed.
FORCE:
.PHONY: clean FORCE
