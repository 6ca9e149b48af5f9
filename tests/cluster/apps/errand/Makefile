# errand.wasm is what maroon-node and maroon-gateway load: applications = errand.wasm
# errand.so is the same for machines of this kind: for tests and gdb.
CFLAGS ?= -O2 -g -Wall -Wextra -Wno-unused-parameter -Werror=implicit-function-declaration
MAROONCTL ?= maroonctl

# Made aside and moved: a program may have the old one loaded.
errand.so: errand.c errand_main.c errand.h
	$(CC) $(CFLAGS) $(APP_CFLAGS) -fPIC -shared -o $@.new errand.c errand_main.c
	mv $@.new $@

errand.wasm: errand.c errand_main.c errand.h
	CFLAGS="$(CFLAGS)" $(MAROONCTL) app wasm $@ errand.c errand_main.c

errand.h errand_main.c &: errand.proto
	protoc $(APP_PROTOC) -I. --maroon_out=. errand.proto

clean:
	rm -f errand.wasm errand.so errand.so.new errand.h errand_main.c
.PHONY: clean
