# shop.wasm is the module that you deploy. shop.so is a native build of it, for tests and gdb.
SOURCES = shop.c
CFLAGS ?= -O2 -g -Wall -Wextra -Wno-unused-parameter -Werror=implicit-function-declaration
MAROONCTL ?= maroonctl

# Written under another name first, because a program may have the old file loaded.
# -Bsymbolic keeps a function such as timer_create from resolving to the C library's.
shop.so: $(SOURCES) shop_main.c shop.h FORCE
	$(CC) $(CFLAGS) $(APP_CFLAGS) -fPIC -shared -Wl,-Bsymbolic -o $@.new $(SOURCES) shop_main.c -lm
	mv $@.new $@

shop.wasm: $(SOURCES) shop_main.c shop.h FORCE
	CFLAGS="$(CFLAGS)" $(MAROONCTL) app wasm $@ $(SOURCES) shop_main.c

shop.h shop_main.c &: shop.proto FORCE
	protoc $(APP_PROTOC) -I. --maroon_out=. shop.proto

clean:
	rm -f shop.wasm shop.so shop.so.new shop.h shop_main.c

# Every build starts from scratch, so no change to a header, an import or a flag is missed.
FORCE:
.PHONY: clean FORCE
