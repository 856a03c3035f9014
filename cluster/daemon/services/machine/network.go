package machine

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"mars/internal/format/conf"
	"mars/internal/sys/linux"
)

// network is the services.Network of one resource.
type network struct {
	allowed conf.Allowance
	record  record[ipAddress] // written before the virtual IP is added

	mu     sync.Mutex
	placed netip.Prefix // the last virtual IP for which an interface was found
}

// SetAddress adds or renews a virtual IP on the interface that has its network. Each call announces it, because
// a former primary whose marsd has stopped still answers for the address until that expires.
func (n *network) SetAddress(prefix netip.Prefix, lifetime time.Duration) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	address, err := n.place(prefix)
	if err != nil {
		return err
	}
	if err := address.Demote(); err != nil {
		return err
	}
	if taken, _ := n.record.read(); taken != address {
		if err := n.drop(); err != nil {
			return err
		}
		if err := n.record.write(address); err != nil {
			return err
		}
	}
	if err := address.Set(lifetime); err != nil {
		return err
	}
	_ = address.Announce() // the next renewal tries again
	return nil
}

// place chooses the interface for a virtual IP.
func (n *network) place(prefix netip.Prefix) (address ipAddress, err error) {
	ip := prefix.Addr()
	if !n.allowed.AllowsAddress(ip) {
		return address, fmt.Errorf("the setting %s lacks %s", conf.AllowanceSetting, ip)
	}
	all, err := listAddresses()
	if err != nil {
		return address, err
	}
	taken, _ := n.record.read()
	if taken.Prefix == prefix && slices.Contains(all, taken) && !taken.IsStranded(all) {
		return taken, nil
	}
	var best ipAddress
	for _, a := range all {
		switch {
		case a == taken:
		case a.Prefix.Addr() == ip:
			return address, fmt.Errorf("the node has the virtual IP %s already, for another purpose", ip)
		case a.Prefix.Contains(ip) && a.Prefix.Bits() > best.Prefix.Bits():
			best = a
		}
	}
	if !best.Prefix.IsValid() {
		return address, fmt.Errorf("%w %s", errNoNetwork, prefix)
	}
	// Another prefix length would add a route, or turn the address of a neighbour into a broadcast address.
	if prefix.Bits() != best.Prefix.Bits() && !prefix.IsSingleIP() {
		return address, fmt.Errorf("the virtual IP %s needs the prefix length of its network %s", prefix, best.Prefix.Masked())
	}
	return ipAddress{Interface: best.Interface, Prefix: prefix}, nil
}

// DropAddress removes the virtual IP that marsd has added.
func (n *network) DropAddress() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.drop()
}

func (n *network) drop() error {
	taken, exists := n.record.read()
	if !exists {
		return nil
	}
	if err := taken.Remove(); err != nil {
		return err
	}
	return errors.Join(n.restartEnd().remove(), n.record.remove())
}

// restartEnd has the uptime at which the lifetime of the last announced restart ends.
func (n *network) restartEnd() record[time.Duration] {
	return record[time.Duration](n.record + "-restart")
}

// NoteRestart records the lifetime of an announced restart.
func (n *network) NoteRestart(lifetime time.Duration) error {
	return n.restartEnd().write(linux.Uptime() + lifetime)
}

// RestartRest returns the rest of that lifetime.
func (n *network) RestartRest() time.Duration {
	end, _ := n.restartEnd().read()
	return max(0, end-linux.Uptime())
}

// takenAddress returns the virtual IP that marsd has added, also if that has expired.
func (n *network) takenAddress() netip.Prefix {
	taken, _ := n.record.read()
	return taken.Prefix
}

func (n *network) hasOtherAddress(wanted netip.Prefix) bool {
	taken := n.takenAddress()
	return taken.IsValid() && taken != wanted
}
