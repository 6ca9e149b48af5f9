# courier.wasm is what maroon-node and maroon-gateway load: applications = courier.wasm
# courier.so is the same for machines of this kind: for tests and gdb.
CFLAGS ?= -O2 -g -Wall -Wextra -Wno-unused-parameter -Werror=implicit-function-declaration
MAROONCTL ?= maroonctl

# Made aside and moved: a program may have the old one loaded.
courier.so: courier.c courier_main.c courier.h
	$(CC) $(CFLAGS) $(APP_CFLAGS) -fPIC -shared -o $@.new courier.c courier_main.c
	mv $@.new $@

courier.wasm: courier.c courier_main.c courier.h
	CFLAGS="$(CFLAGS)" $(MAROONCTL) app wasm $@ courier.c courier_main.c

courier.h courier_main.c &: courier.proto
	protoc $(APP_PROTOC) -I. --maroon_out=. courier.proto

clean:
	rm -f courier.wasm courier.so courier.so.new courier.h courier_main.c
.PHONY: clean
