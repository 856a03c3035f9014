package machine

import "slices"

// This file is about the sysctl promote_secondaries, which systemd turns on. If the primary IPv4 address of a network is
// removed, the kernel then keeps an address of Set, and makes that the primary one. Such an address brings no route, so
// the network is unreachable, and stays so when the former address returns as a secondary one.

// peers returns the addresses that the kernel treats as one IPv4 network with a, the primary one first.
func (a ipAddress) peers(all []ipAddress) []ipAddress {
	return slices.DeleteFunc(slices.Clone(all), func(other ipAddress) bool {
		return other.Interface != a.Interface || other.Prefix.Masked() != a.Prefix.Masked()
	})
}

func (a ipAddress) canBePromoted() bool { return a.Prefix.Addr().Is4() && !a.Prefix.IsSingleIP() }

// IsStranded reports whether the kernel has promoted the address, and no other one is left in its network. all is the
// result of List.
func (a ipAddress) IsStranded(all []ipAddress) bool {
	return a.canBePromoted() && slices.Equal(a.peers(all), []ipAddress{a})
}

// Demote removes the address if it keeps another one from being primary. Set then adds it as a secondary one.
func (a ipAddress) Demote() error {
	if !a.canBePromoted() {
		return nil
	}
	all, err := listAddresses()
	if peers := a.peers(all); err != nil || len(peers) < 2 || peers[0] != a {
		return err
	}
	return a.Remove()
}
