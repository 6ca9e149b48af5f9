# transfer.wasm is the module that you deploy. transfer.so is a native build of it, for tests and gdb.
SOURCES = transfer.c
CFLAGS ?= -O2 -g -Wall -Wextra -Wno-unused-parameter -Werror=implicit-function-declaration
MAROONCTL ?= maroonctl

# Written under another name first, because a program may have the old file loaded.
# -Bsymbolic keeps a function such as timer_create from resolving to the C library's.
transfer.so: $(SOURCES) transfer_main.c transfer.h FORCE
	$(CC) $(CFLAGS) $(APP_CFLAGS) -fPIC -shared -Wl,-Bsymbolic -o $@.new $(SOURCES) transfer_main.c -lm
	mv $@.new $@

transfer.wasm: $(SOURCES) transfer_main.c transfer.h FORCE
	CFLAGS="$(CFLAGS)" $(MAROONCTL) app wasm $@ $(SOURCES) transfer_main.c

transfer.h transfer_main.c &: transfer.proto FORCE
	protoc $(APP_PROTOC) -I. --maroon_out=. transfer.proto

clean:
	rm -f transfer.wasm transfer.so transfer.so.new transfer.h transfer_main.c

# Every build starts from scratch, so no change to a header, an import or a flag is missed.
FORCE:
.PHONY: clean FORCE
