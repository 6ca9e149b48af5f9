# reminder.wasm is the module that you deploy. reminder.so is a native build of it, for tests and gdb.
SOURCES = reminder.c
CFLAGS ?= -O2 -g -Wall -Wextra -Wno-unused-parameter -Werror=implicit-function-declaration
MAROONCTL ?= maroonctl

# Written under another name first, because a program may have the old file loaded.
# -Bsymbolic keeps a function such as timer_create from resolving to the C library's.
reminder.so: $(SOURCES) reminder_main.c reminder.h FORCE
	$(CC) $(CFLAGS) $(APP_CFLAGS) -fPIC -shared -Wl,-Bsymbolic -o $@.new $(SOURCES) reminder_main.c -lm
	mv $@.new $@

reminder.wasm: $(SOURCES) reminder_main.c reminder.h FORCE
	CFLAGS="$(CFLAGS)" $(MAROONCTL) app wasm $@ $(SOURCES) reminder_main.c

reminder.h reminder_main.c &: reminder.proto FORCE
	protoc $(APP_PROTOC) -I. --maroon_out=. reminder.proto

clean:
	rm -f reminder.wasm reminder.so reminder.so.new reminder.h reminder_main.c

# Every build starts from scratch, so no change to a header, an import or a flag is missed.
FORCE:
.PHONY: clean FORCE
