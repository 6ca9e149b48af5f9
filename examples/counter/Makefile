# counter.wasm is the module that you deploy. counter.so is a native build of it, for tests and gdb.
SOURCES = counter.c
CFLAGS ?= -O2 -g -Wall -Wextra -Wno-unused-parameter -Werror=implicit-function-declaration
MAROONCTL ?= maroonctl

# Written under another name first, because a program may have the old file loaded.
# -Bsymbolic keeps a function such as timer_create from resolving to the C library's.
counter.so: $(SOURCES) counter_main.c counter.h FORCE
	$(CC) $(CFLAGS) $(APP_CFLAGS) -fPIC -shared -Wl,-Bsymbolic -o $@.new $(SOURCES) counter_main.c -lm
	mv $@.new $@

counter.wasm: $(SOURCES) counter_main.c counter.h FORCE
	CFLAGS="$(CFLAGS)" $(MAROONCTL) app wasm $@ $(SOURCES) counter_main.c

counter.h counter_main.c &: counter.proto FORCE
	protoc $(APP_PROTOC) -I. --maroon_out=. counter.proto

clean:
	rm -f counter.wasm counter.so counter.so.new counter.h counter_main.c

# Every build starts from scratch, so no change to a header, an import or a flag is missed.
FORCE:
.PHONY: clean FORCE
