# tpcc.wasm is the module that you deploy. tpcc.so is a native build of it, for tests and gdb.
SOURCES = tpcc.c
CFLAGS ?= -O2 -g -Wall -Wextra -Wno-unused-parameter -Werror=implicit-function-declaration
MAROONCTL ?= maroonctl

# Written under another name first, because a program may have the old file loaded.
# -Bsymbolic keeps a function such as timer_create from resolving to the C library's.
tpcc.so: $(SOURCES) tpcc_main.c tpcc.h FORCE
	$(CC) $(CFLAGS) $(APP_CFLAGS) -fPIC -shared -Wl,-Bsymbolic -o $@.new $(SOURCES) tpcc_main.c -lm
	mv $@.new $@

tpcc.wasm: $(SOURCES) tpcc_main.c tpcc.h FORCE
	CFLAGS="$(CFLAGS)" $(MAROONCTL) app wasm $@ $(SOURCES) tpcc_main.c

tpcc.h tpcc_main.c &: tpcc.proto FORCE
	protoc $(APP_PROTOC) -I. --maroon_out=. tpcc.proto

clean:
	rm -f tpcc.wasm tpcc.so tpcc.so.new tpcc.h tpcc_main.c

# Every build starts from scratch, so no change to a header, an import or a flag is missed.
FORCE:
.PHONY: clean FORCE
