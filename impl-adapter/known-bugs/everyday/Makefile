# Builds the systems that are written in C.
CFLAGS = -O1 -g -Wall -Wextra
SERVERS = $(patsubst %.c,%,$(wildcard */server.c))

all: $(SERVERS)

%/server: %/server.c common/service.h
	$(CC) $(CFLAGS) -Icommon -o $@ $<

clean:
	rm -f $(SERVERS)

.PHONY: all clean
