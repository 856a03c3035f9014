package peers

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"mars/symlinktree"
	"mars/transport"
)

// SplitAddr parses ADDR[:PORT] of the gossip port.
func SplitAddr(bind string) (host string, port int, err error) {
	host, p, err := net.SplitHostPort(bind)
	if err != nil {
		host, p = bind, strconv.Itoa(transport.DefaultPort)
		if _, err := netip.ParseAddr(host); err != nil {
			return "", 0, fmt.Errorf("%q is not ADDR or ADDR:PORT", bind)
		}
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		if err := symlinktree.CheckZone(ip); err != nil {
			return "", 0, err
		}
	}
	port, err = strconv.Atoi(p)
	if err != nil || port < 1 || port > 65534 {
		return "", 0, fmt.Errorf("%q: port must be 1..65534 (data uses the next one)", bind)
	}
	return host, port, nil
}

// DataAddr returns the address of the data port for the value of an ips/ip-HOST link: ADDR or ADDR:PORT.
func DataAddr(value string) (string, error) {
	host, port, err := SplitAddr(value)
	if err != nil {
		return "", err
	}
	return net.JoinHostPort(host, strconv.Itoa(port+1)), nil
}

func (p *peer) setListens(addr string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listens = addr
}

// otherAddress returns an address at which the peer answers although its ips link has another one; "" if there is none,
// as can be behind NAT. It tries the address at which the peer listens, and the one from which the peer calls this
// node.
func (p *peer) otherAddress(ctx context.Context) string {
	p.mu.Lock()
	listens := p.listens
	p.mu.Unlock()
	for _, addr := range otherAddresses(p.addr, listens, p.set.server.Caller(p.name)) {
		if p.answersAt(ctx, addr) {
			return addr
		}
	}
	return ""
}

// otherAddresses returns possible values for the ips link of a node that is not reached at addr. It is pure.
func otherAddresses(addr, listens, caller string) (list []string) {
	_, port, err := SplitAddr(addr)
	if err != nil {
		port = transport.DefaultPort
	}
	host, p, err := SplitAddr(listens)
	if err == nil {
		port = p
	}
	if ip := net.ParseIP(host); ip == nil || ip.IsUnspecified() {
		host = ""
	}
	for _, h := range []string{host, caller} {
		value := h
		if port != transport.DefaultPort {
			value = net.JoinHostPort(h, strconv.Itoa(port))
		}
		if h != "" && value != addr && !slices.Contains(list, value) {
			list = append(list, value)
		}
	}
	return list
}

func (p *peer) answersAt(ctx context.Context, addr string) bool {
	data, err := DataAddr(addr)
	if err != nil {
		return false
	}
	client := transport.NewPeer(p.set.id, p.name, data, p.set.cfg.Transport)
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, NudgeTimeout)
	defer cancel()
	_, err = client.Hello(ctx, p.set.helloTo(p.name, ""))
	return err == nil
}
