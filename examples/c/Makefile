# make            builds client and subscriber in the folder BUILD (by default this one)
# make clean      removes them
BUILD ?= .
CC ?= cc
CFLAGS ?= -O2 -g
# The package of MessagePack's C library is called msgpack in Debian 12, and msgpack-c in later versions.
PACKAGES := libzmq $(shell pkg-config --exists msgpack-c && echo msgpack-c || echo msgpack)
ALL_CFLAGS := -std=c2x -Wall -Wextra -Wpedantic -Werror $(shell pkg-config --cflags $(PACKAGES)) $(CFLAGS)
LIBRARIES := $(shell pkg-config --libs $(PACKAGES))

all: $(BUILD)/client $(BUILD)/subscriber

$(BUILD)/%: %.c compasso.c compasso.h
	$(CC) $(ALL_CFLAGS) -o $@ $< compasso.c $(LIBRARIES)

clean:
	rm -f $(BUILD)/client $(BUILD)/subscriber

.PHONY: all clean
