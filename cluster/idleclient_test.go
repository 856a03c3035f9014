package cluster

import (
	"context"
	"testing"

	"mars/internal/sys/nbdclient"
)

// TestPortReportsRequests: the writes and flushes of a client of the port reach the registry of clients.
func TestPortReportsRequests(t *testing.T) {
	t.Parallel()
	const boot = "resource-r0/local-a/unflushed-boot"
	a := newTestNodes(t, "a")["a"]
	a.withPort()
	a.makeDisk('A')
	a.start()
	a.create("r0")
	a.awaitLink(actualA+"if-on", "1")
	c, err := nbdclient.Dial(context.Background(), nbdclient.Options{Network: "tcp", Address: a.cfg.NBDTCP, Export: "r0"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	a.flushBlock(c, 1)
	a.awaitLink(boot, "")
	write(t, c, 0, make([]byte, 4096))
	if a.get(boot) == "" {
		t.Error("a plain write is answered, and a power cut would not refuse its client")
	}
}
