MAROONCTL ?= maroonctl

workflow.wasm: workflow.c workflow_main.c workflow.h
	CFLAGS="$(CFLAGS)" $(MAROONCTL) app wasm $@ workflow.c workflow_main.c

workflow.h workflow_main.c &: workflow.proto
	protoc $(APP_PROTOC) -I. --maroon_out=. workflow.proto
