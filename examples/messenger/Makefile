# messenger.wasm is the module that you deploy. messenger.so is a native build of it, for tests and gdb.
SOURCES = messenger.c
CFLAGS ?= -O2 -g -Wall -Wextra -Wno-unused-parameter -Werror=implicit-function-declaration
MAROONCTL ?= maroonctl

# Written under another name first, because a program may have the old file loaded.
# -Bsymbolic keeps a function such as timer_create from resolving to the C library's.
messenger.so: $(SOURCES) messenger_main.c messenger.h FORCE
	$(CC) $(CFLAGS) $(APP_CFLAGS) -fPIC -shared -Wl,-Bsymbolic -o $@.new $(SOURCES) messenger_main.c -lm
	mv $@.new $@

messenger.wasm: $(SOURCES) messenger_main.c messenger.h FORCE
	CFLAGS="$(CFLAGS)" $(MAROONCTL) app wasm $@ $(SOURCES) messenger_main.c

messenger.h messenger_main.c &: messenger.proto FORCE
	protoc $(APP_PROTOC) -I. --maroon_out=. messenger.proto

clean:
	rm -f messenger.wasm messenger.so messenger.so.new messenger.h messenger_main.c

# Every build starts from scratch, so no change to a header, an import or a flag is missed.
FORCE:
.PHONY: clean FORCE
