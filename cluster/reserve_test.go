package cluster

import (
	"fmt"
	"testing"

	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/faultnet"
)

// After a forced failover the old primary keeps its clients, and refuses new ones.
func TestOldPrimaryTakesNoNewClients(t *testing.T) { fakeTime(t, testOldPrimaryTakesNoNewClients) }

func testOldPrimaryTakesNoNewClients(t *testing.T) {
	a, b := newPair(t, nil)
	a.create("r0")
	c := a.device("r0")
	defer c.Close()
	b.join("r0", "a")
	b.await("is settled", func() bool { return settled(a, b, "r0") })
	network, _ := networks.Load(t)
	dial := func(from string) error { // from: the address of a client host
		client, err := nbdclient.Dial(t.Context(), nbdclient.Options{Address: a.node.workers.Get("r0").Devices.Published().Path(), Export: "r0", Dialer: network.(*faultnet.Network).Host(from)})
		if err == nil {
			client.Close()
		}
		return err
	}
	if err := dial("127.0.0.7"); err != nil {
		t.Fatalf("a client of the primary: %v", err)
	}
	b.force()
	tries := 0
	a.await("refuses new clients", func() bool { tries++; return dial(fmt.Sprintf("127.0.1.%d", tries)) != nil })
	if err := dial("127.0.0.7"); err != nil {
		t.Errorf("a former client that connects again is refused: %v", err)
	}
	write(t, c, 0, pattern('1'))
}
