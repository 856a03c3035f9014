package status

import (
	"fmt"
	"net/netip"

	"mars/transport"
)

// DataPort names the port at which other nodes call a node with this value of ips/ip-H: "TCP port 7778".
func DataPort(address string) string {
	gossip := transport.DefaultPort
	if withPort, err := netip.ParseAddrPort(address); err == nil {
		gossip = int(withPort.Port())
	}
	return fmt.Sprintf("TCP port %d", gossip+1)
}
