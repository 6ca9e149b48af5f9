# bank.wasm is the module that you deploy. bank.so is a native build of it, for tests and gdb.
SOURCES = bank.c
CFLAGS ?= -O2 -g -Wall -Wextra -Wno-unused-parameter -Werror=implicit-function-declaration
MAROONCTL ?= maroonctl

# Written under another name first, because a program may have the old file loaded.
# -Bsymbolic keeps a function such as timer_create from resolving to the C library's.
bank.so: $(SOURCES) bank_main.c bank.h FORCE
	$(CC) $(CFLAGS) $(APP_CFLAGS) -fPIC -shared -Wl,-Bsymbolic -o $@.new $(SOURCES) bank_main.c -lm
	mv $@.new $@

bank.wasm: $(SOURCES) bank_main.c bank.h FORCE
	CFLAGS="$(CFLAGS)" $(MAROONCTL) app wasm $@ $(SOURCES) bank_main.c

bank.h bank_main.c &: bank.proto FORCE
	protoc $(APP_PROTOC) -I. --maroon_out=. bank.proto

clean:
	rm -f bank.wasm bank.so bank.so.new bank.h bank_main.c

# Every build starts from scratch, so no change to a header, an import or a flag is missed.
FORCE:
.PHONY: clean FORCE
