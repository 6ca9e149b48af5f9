# brood.wasm is what maroon-node and maroon-gateway load: applications = brood.wasm
# brood.so is the same for machines of this kind: for tests and gdb.
CFLAGS ?= -O2 -g -Wall -Wextra -Wno-unused-parameter -Werror=implicit-function-declaration
MAROONCTL ?= maroonctl

# Made aside and moved: a program may have the old one loaded.
brood.so: brood.c brood_main.c brood.h
	$(CC) $(CFLAGS) $(APP_CFLAGS) -fPIC -shared -o $@.new brood.c brood_main.c
	mv $@.new $@

brood.wasm: brood.c brood_main.c brood.h
	CFLAGS="$(CFLAGS)" $(MAROONCTL) app wasm $@ brood.c brood_main.c

brood.h brood_main.c &: brood.proto
	protoc $(APP_PROTOC) -I. --maroon_out=. brood.proto

clean:
	rm -f brood.wasm brood.so brood.so.new brood.h brood_main.c
.PHONY: clean
