package packetpath

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

const (
	virtioHeader = 10 // bytes before each packet of a device
	minIPHeader  = 20
	maxPacket    = 1 << 17
)

// Flags of TCP, and their offset in its header.
const (
	flagFIN = 1
	flagSYN = 2
	flagPSH = 8
	flagACK = 16
	flagsAt = 13
)

// packet is what a device has sent: the virtio header, and an IPv4 packet with up to 64 KiB in one or more segments.
type packet struct {
	raw         []byte
	isTCP       bool
	tcpAt       int // offset of the end of the IP header
	payloadAt   int
	segmentSize int // bytes of payload
}

// parsePacket returns false for all but IPv4. The kernel has made the packet, so it is well-formed.
func parsePacket(raw []byte) (packet, bool) {
	ip := raw[virtioHeader:]
	if len(ip) < minIPHeader || ip[0]>>4 != 4 {
		return packet{}, false
	}
	p := packet{raw: raw, isTCP: ip[9] == unix.IPPROTO_TCP, tcpAt: virtioHeader + int(ip[0]&15)*4, segmentSize: maxPacket}
	p.payloadAt = p.tcpAt
	if p.isTCP {
		p.payloadAt += int(raw[p.tcpAt+12]>>4) * 4
	}
	if raw[1] != unix.VIRTIO_NET_HDR_GSO_NONE {
		p.segmentSize = int(binary.NativeEndian.Uint16(raw[4:]))
	}
	return p, true
}

func (p packet) destination() netip.Addr { return netip.AddrFrom4([4]byte(p.raw[virtioHeader+16:])) }

func (p packet) beginsConnection() bool {
	return p.isTCP && p.raw[p.tcpAt+flagsAt]&(flagSYN|flagACK) == flagSYN
}

func (p packet) segments() int {
	return max(1, (len(p.raw)-p.payloadAt+p.segmentSize-1)/p.segmentSize)
}

// payload returns the data of the segments from first to before end.
func (p packet) payload(first, end int) []byte {
	all := p.raw[p.payloadAt:]
	return all[first*p.segmentSize : min(end*p.segmentSize, len(all))]
}

// wireSize returns the bytes of a segment with its headers.
func (p packet) wireSize(segment int) int {
	return p.payloadAt - virtioHeader + len(p.payload(segment, segment+1))
}

// cut returns a new packet with the segments from first to before end. The receiver does not check the checksum of TCP,
// because the virtio header says that it is still to be made.
func (p packet) cut(first, end int) []byte {
	out := slices.Concat(p.raw[:p.payloadAt], p.payload(first, end))
	if len(out) == len(p.raw) {
		return out
	}
	be := binary.BigEndian
	tcp := out[p.tcpAt:]
	be.PutUint32(tcp[4:], be.Uint32(tcp[4:])+uint32(first*p.segmentSize))
	if end < p.segments() {
		tcp[flagsAt] &^= flagFIN | flagPSH
	}
	if end-first == 1 {
		clear(out[1:6]) // the fields for segmentation
	}
	ip := out[virtioHeader:p.tcpAt]
	be.PutUint16(ip[2:], uint16(len(out)-virtioHeader))
	be.PutUint16(ip[10:], 0)
	be.PutUint16(ip[10:], checksum(ip))
	return out
}

// checksum returns the checksum of an IP header.
func checksum(header []byte) uint16 {
	sum := 0
	for word := range slices.Chunk(header, 2) {
		sum += int(binary.BigEndian.Uint16(word))
	}
	sum = sum>>16 + sum&0xffff
	return ^uint16(sum + sum>>16)
}
