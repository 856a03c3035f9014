package machine

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
)

var errNoNetwork = errors.New("no interface is in the network of the virtual IP")

// checkAddress returns why the node is not set up for a virtual IP. A network that it has had is no such obstacle, but
// a fault: network managers remove their addresses for a restart, and when the carrier is lost.
func (n *network) checkAddress(prefix netip.Prefix) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	_, err := n.place(prefix)
	if err == nil {
		n.placed = prefix
	}
	if n.hasLostNetwork(prefix, err) {
		return nil
	}
	return err
}

// hasLostNetwork interprets an error of place. The caller holds mu.
func (n *network) hasLostNetwork(prefix netip.Prefix, err error) bool {
	return errors.Is(err, errNoNetwork) && (prefix == n.placed || prefix == n.takenAddress())
}

// testNetwork returns why clients could not reach the virtual IP that the node has, or else the wanted one; "" if they
// could.
func (n *network) testNetwork(wanted netip.Prefix) (fault string, lacksNetwork bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	prefix := n.takenAddress()
	if !prefix.IsValid() {
		prefix = wanted
	}
	if !prefix.IsValid() {
		return "", false
	}
	address, err := n.place(prefix)
	if n.hasLostNetwork(prefix, err) {
		return err.Error(), true
	}
	if err != nil { // an obstacle
		return "", false
	}
	link, err := net.InterfaceByIndex(address.Interface)
	if err != nil || link.Flags&net.FlagRunning != 0 { // the next look finds an interface that is gone
		return "", false
	}
	return fmt.Sprintf("the interface %s of the virtual IP has no carrier", link.Name), false
}
