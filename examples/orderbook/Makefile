# orderbook.wasm is the module that you deploy. orderbook.so is a native build of it, for tests and gdb.
SOURCES = orderbook.c
CFLAGS ?= -O2 -g -Wall -Wextra -Wno-unused-parameter -Werror=implicit-function-declaration
MAROONCTL ?= maroonctl

# Written under another name first, because a program may have the old file loaded.
# -Bsymbolic keeps a function such as timer_create from resolving to the C library's.
orderbook.so: $(SOURCES) orderbook_main.c orderbook.h FORCE
	$(CC) $(CFLAGS) $(APP_CFLAGS) -fPIC -shared -Wl,-Bsymbolic -o $@.new $(SOURCES) orderbook_main.c -lm
	mv $@.new $@

orderbook.wasm: $(SOURCES) orderbook_main.c orderbook.h FORCE
	CFLAGS="$(CFLAGS)" $(MAROONCTL) app wasm $@ $(SOURCES) orderbook_main.c

orderbook.h orderbook_main.c &: orderbook.proto FORCE
	protoc $(APP_PROTOC) -I. --maroon_out=. orderbook.proto

clean:
	rm -f orderbook.wasm orderbook.so orderbook.so.new orderbook.h orderbook_main.c

# Every build starts from scratch, so no change to a header, an import or a flag is missed.
FORCE:
.PHONY: clean FORCE
