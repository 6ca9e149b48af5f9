# teller.wasm is what maroon-node and maroon-gateway load: applications = teller.wasm
# teller.so is the same for machines of this kind: for tests and gdb.
CFLAGS ?= -O2 -g -Wall -Wextra -Wno-unused-parameter -Werror=implicit-function-declaration
MAROONCTL ?= maroonctl

# Made aside and moved: a program may have the old one loaded.
teller.so: teller.c teller_main.c teller.h
	$(CC) $(CFLAGS) $(APP_CFLAGS) -fPIC -shared -o $@.new teller.c teller_main.c
	mv $@.new $@

teller.wasm: teller.c teller_main.c teller.h
	CFLAGS="$(CFLAGS)" $(MAROONCTL) app wasm $@ teller.c teller_main.c

teller.h teller_main.c &: teller.proto
	protoc $(APP_PROTOC) -I. --maroon_out=. teller.proto

clean:
	rm -f teller.wasm teller.so teller.so.new teller.h teller_main.c
.PHONY: clean
