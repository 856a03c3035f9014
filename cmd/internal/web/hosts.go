package web

import (
	"net"
	"net/netip"
	"strings"
)

// knownHosts are the host names that requests may have, beside addresses.
type knownHosts map[string]bool

func newKnownHosts(names ...string) knownHosts {
	k := knownHosts{"localhost": true}
	for _, n := range names {
		if n != "" {
			k[plainName(n)] = true
		}
	}
	return k
}

func plainName(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }

// accepts reports whether the Host header of a request is acceptable. IP addresses are accepted, because DNS rebinding
// needs a name. A missing header is accepted, too: browsers always send one, but health checks of load balancers may
// not.
func (k knownHosts) accepts(header string) bool {
	if header == "" {
		return true
	}
	host := header
	if h, _, err := net.SplitHostPort(header); err == nil {
		host = h
	}
	if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		return true
	}
	return k[plainName(host)]
}
