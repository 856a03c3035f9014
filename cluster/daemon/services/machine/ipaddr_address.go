package machine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// The code in ipaddr*.go adds IP addresses with a lifetime to the interfaces of Linux, and announces them. marsd uses
// it for the virtual IP of a service.
//
// # Guarantees
//
//   - An added address brings no route, and does not become the source of outgoing connections.
//   - The kernel removes it at the end of its lifetime, without this process.
//
// # Non-guarantees
//
//   - That removal can be a second late.
//   - The package does not check whether another machine has the address.

// ipAddress is an address on an interface.
type ipAddress struct {
	Interface int          `json:"interface"` // its index
	Prefix    netip.Prefix `json:"prefix"`
}

// listAddresses returns the addresses of all interfaces.
func listAddresses() ([]ipAddress, error) {
	replies, err := request(unix.RTM_GETADDR, netlink.Dump, make([]byte, unix.SizeofIfAddrmsg))
	if err != nil {
		return nil, fmt.Errorf("list the addresses: %w", err)
	}
	var list []ipAddress
	for _, reply := range replies {
		if a := decode(reply.Data); a.Prefix.IsValid() {
			list = append(list, a)
		}
	}
	return list, nil
}

// decode reads a struct ifaddrmsg and its attributes. Beside IFA_LOCAL, IFA_ADDRESS is that of the peer.
func decode(message []byte) ipAddress {
	if len(message) < unix.SizeofIfAddrmsg {
		return ipAddress{}
	}
	attributes, _ := netlink.UnmarshalAttributes(message[unix.SizeofIfAddrmsg:])
	var ip netip.Addr
	for _, a := range attributes {
		if a.Type == unix.IFA_LOCAL || (a.Type == unix.IFA_ADDRESS && !ip.IsValid()) {
			ip, _ = netip.AddrFromSlice(a.Data)
		}
	}
	return ipAddress{Interface: int(binary.NativeEndian.Uint32(message[4:])), Prefix: netip.PrefixFrom(ip, int(message[1]))}
}

// Set adds the address, or replaces its lifetime. That counts in whole seconds; 0 means no end.
func (a ipAddress) Set(lifetime time.Duration) error {
	valid := uint32(math.MaxUint32)
	if lifetime != 0 {
		valid = uint32(lifetime / time.Second)
	}
	preferred := valid
	flags := uint32(unix.IFA_F_NOPREFIXROUTE)
	if a.Prefix.Addr().Is6() {
		preferred = 0 // else the kernel would choose it as a source
		flags |= unix.IFA_F_NODAD
	}
	times := make([]byte, unix.SizeofIfaCacheinfo)
	binary.NativeEndian.PutUint32(times, preferred)
	binary.NativeEndian.PutUint32(times[4:], valid)
	err := a.change(unix.RTM_NEWADDR, netlink.Create|netlink.Replace,
		netlink.Attribute{Type: unix.IFA_CACHEINFO, Data: times},
		netlink.Attribute{Type: unix.IFA_FLAGS, Data: binary.NativeEndian.AppendUint32(nil, flags)})
	if err != nil {
		return fmt.Errorf("add the address %s: %w", a.Prefix, err)
	}
	return nil
}

// Remove removes the address if it is there.
func (a ipAddress) Remove() error {
	err := a.change(unix.RTM_DELADDR, 0)
	if err == nil || errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.ENODEV) {
		return nil
	}
	return fmt.Errorf("remove the address %s: %w", a.Prefix, err)
}

func (a ipAddress) change(kind netlink.HeaderType, flags netlink.HeaderFlags, attributes ...netlink.Attribute) error {
	family := byte(unix.AF_INET)
	if a.Prefix.Addr().Is6() {
		family = unix.AF_INET6
	}
	ip := a.Prefix.Addr().AsSlice()
	attributes = append(attributes, netlink.Attribute{Type: unix.IFA_LOCAL, Data: ip}, netlink.Attribute{Type: unix.IFA_ADDRESS, Data: ip})
	tail, err := netlink.MarshalAttributes(attributes)
	if err != nil {
		return err
	}
	head := binary.NativeEndian.AppendUint32([]byte{family, byte(a.Prefix.Bits()), 0, unix.RT_SCOPE_UNIVERSE}, uint32(a.Interface))
	_, err = request(kind, flags|netlink.Acknowledge, append(head, tail...))
	return err
}

func request(kind netlink.HeaderType, flags netlink.HeaderFlags, data []byte) ([]netlink.Message, error) {
	conn, err := netlink.Dial(unix.NETLINK_ROUTE, nil)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.Execute(netlink.Message{Header: netlink.Header{Type: kind, Flags: flags | netlink.Request}, Data: data})
}
