package machine

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

const ethernetLength = 6 // of an address, in bytes

// Announce tells the neighbours on an Ethernet that this interface has the address now.
func (a ipAddress) Announce() error {
	link, err := net.InterfaceByIndex(a.Interface)
	if err != nil || len(link.HardwareAddr) != ethernetLength {
		return err
	}
	if a.Prefix.Addr().Is4() {
		return announceByARP(link, a.Prefix.Addr())
	}
	return advertise(link, a.Prefix.Addr())
}

// announceByARP sends the announcement of RFC 5227: a request for the sender's own address.
func announceByARP(link *net.Interface, ip netip.Addr) error {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() { go unix.Close(fd) }() // closing a packet socket blocks for an RCU grace period
	const opRequest = 1
	head := []byte{0, unix.ARPHRD_ETHER, unix.ETH_P_IP >> 8, unix.ETH_P_IP & 0xff, ethernetLength, net.IPv4len, 0, opRequest}
	packet := slices.Concat(head, []byte(link.HardwareAddr), ip.AsSlice(), make([]byte, ethernetLength), ip.AsSlice())
	broadcast := &unix.SockaddrLinklayer{
		Protocol: binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP)),
		Ifindex:  link.Index, Halen: ethernetLength, Addr: [8]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
	}
	return unix.Sendto(fd, packet, unix.MSG_DONTWAIT, broadcast)
}

// advertise sends the unsolicited neighbour advertisement of RFC 4861. The kernel adds the checksum.
func advertise(link *net.Interface, ip netip.Addr) error {
	fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMPV6)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	const (
		requiredHops      = 255
		typeAdvertisement = 136
		flagOverride      = 0x20
		optionLinkAddress = 2
	)
	if err := unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, requiredHops); err != nil {
		return err
	}
	head := []byte{typeAdvertisement, 0, 0, 0, flagOverride, 0, 0, 0}
	packet := slices.Concat(head, ip.AsSlice(), []byte{optionLinkAddress, 1}, []byte(link.HardwareAddr))
	allNodes := &unix.SockaddrInet6{Addr: netip.IPv6LinkLocalAllNodes().As16(), ZoneId: uint32(link.Index)}
	return unix.Sendto(fd, packet, unix.MSG_DONTWAIT, allNodes)
}
