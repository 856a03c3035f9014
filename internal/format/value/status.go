package value

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// Features is the value of actual-H/features and actual-H/usable: what marsd on H supports.
type Features struct {
	Version  int    // version of the feature set: 4
	Strategy int    // version of the protocol: 5. From 5 on marsadm uses neither ssh nor rsync
	Mask     uint32 // digests and compressions, bits as in the log format
}

func (f Features) String() string { return fmt.Sprintf("%d,%d,0x%08x", f.Version, f.Strategy, f.Mask) }

// ParseFeatures is the inverse of String. Old values have only the first fields.
func ParseFeatures(s string) (Features, error) {
	fields := strings.Split(s, ",")
	var f Features
	err := fmt.Errorf("%w: features %.80q: want VERSION,STRATEGY,0xMASK", ErrValue, s)
	if len(fields) > 3 {
		return f, err
	}
	for i, part := range fields {
		n, e := ParseInt(part)
		if i == 2 {
			f.Mask, e = ParseMask(part)
		} else if i == 1 {
			f.Strategy = int(n)
		} else {
			f.Version = int(n)
		}
		if e != nil || n > 1<<16 {
			return Features{}, err
		}
	}
	return f, nil
}

// ParseMask parses a mask as in defaults/*, printed as 0x%08x.
func ParseMask(s string) (uint32, error) {
	hex, ok := strings.CutPrefix(s, "0x")
	n, err := strconv.ParseUint(hex, 16, 32)
	if !ok || err != nil {
		return 0, fmt.Errorf("%w: mask %.40q: want 0x and up to 8 hex digits", ErrValue, s)
	}
	return uint32(n), nil
}

// FormatMask is the inverse of ParseMask.
func FormatMask(m uint32) string { return fmt.Sprintf("0x%08x", m) }

// ReplayCode is the value of actual-H/replay-code: CODE[,MARSCODE[,0xBYTE]].
type ReplayCode struct {
	Code     int // 0 running, 1 finished, 2 incomplete, < 0 -errno
	MarsCode int // 100xx, 0 if absent
	Byte     int // repeated byte of a damaged region, -1 if absent
}

func (c ReplayCode) String() string {
	switch {
	case c.Byte >= 0:
		return fmt.Sprintf("%d,%d,0x%02x", c.Code, c.MarsCode, c.Byte)
	case c.MarsCode != 0:
		return fmt.Sprintf("%d,%d", c.Code, c.MarsCode)
	}
	return strconv.Itoa(c.Code)
}

// ParseReplayCode is the inverse of String.
func ParseReplayCode(s string) (ReplayCode, error) {
	bad := fmt.Errorf("%w: replay code %.80q: want CODE[,MARSCODE[,0xBYTE]]", ErrValue, s)
	f := strings.Split(s, ",")
	c := ReplayCode{Byte: -1}
	var err error
	if c.Code, err = strconv.Atoi(f[0]); err != nil || len(f) > 3 {
		return ReplayCode{}, bad
	}
	if len(f) > 1 {
		if c.MarsCode, err = strconv.Atoi(f[1]); err != nil {
			return ReplayCode{}, bad
		}
	}
	if len(f) > 2 {
		b, err := ParseMask(f[2])
		if err != nil || b > 0xff {
			return ReplayCode{}, bad
		}
		c.Byte = int(b)
	}
	return c, nil
}

// MessageOK is the value of a msg-* link without a message.
const MessageOK = "OK"

// Message is the value of a msg-* link: MessageOK, or a text with the two times at which its condition was first
// detected.
type Message struct {
	Real    Stamp // wall clock
	Lamport Stamp
	Text    string // "" means OK
}

func (m Message) String() string {
	if m.Text == "" {
		return MessageOK
	}
	return m.Real.String() + " " + m.Lamport.String() + " " + m.Text
}

// ParseMessage is the inverse of String.
func ParseMessage(s string) (Message, error) {
	if s == MessageOK {
		return Message{}, nil
	}
	f := strings.SplitN(s, " ", 3)
	if len(f) < 3 || f[2] == "" {
		return Message{}, fmt.Errorf("%w: message %.80q: want OK or two stamps and a text", ErrValue, s)
	}
	m := Message{Text: f[2]}
	var err error
	if m.Real, err = ParseStamp(f[0]); err == nil {
		m.Lamport, err = ParseStamp(f[1])
	}
	if err != nil {
		return Message{}, fmt.Errorf("message: %w", err)
	}
	return m, nil
}

// VerifyStatus is the value of verifystatus-H: the numbers of equal and of different chunks.
type VerifyStatus struct{ Same, Different int64 }

func (v VerifyStatus) String() string { return fmt.Sprintf("%d,%d", v.Same, v.Different) }

// ParseVerifyStatus is the inverse of String.
func ParseVerifyStatus(s string) (v VerifyStatus, err error) {
	a, b, _ := strings.Cut(s, ",")
	if v.Same, err = ParseInt(a); err == nil {
		v.Different, err = ParseInt(b)
	}
	if err != nil {
		return VerifyStatus{}, fmt.Errorf("verify status %.80q: %w", s, err)
	}
	return v, nil
}

// CheckZone returns an error for a link-local address without its network interface, which the kernel cannot reach.
func CheckZone(ip netip.Addr) error {
	if ip.Is6() && ip.IsLinkLocalUnicast() && ip.Zone() == "" {
		return fmt.Errorf("%s is a link-local address, which needs the network interface: %s%%eth0, for example", ip, ip)
	}
	return nil
}

// ParseAddr converts the value of an ips/ip-H link, ADDR or ADDR:PORT, to host:port for dialling. An IPv6 address with
// a port needs brackets.
func ParseAddr(value string, defaultPort int) (string, error) {
	port := strconv.Itoa(defaultPort)
	host := value
	if h, p, err := net.SplitHostPort(value); err == nil {
		host, port = h, p
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 {
		return "", fmt.Errorf("%w: address %.80q: bad port", ErrValue, value)
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return "", fmt.Errorf("%w: address %.80q: want an IP address, or one with :PORT", ErrValue, value)
	}
	if err := CheckZone(ip); err != nil {
		return "", fmt.Errorf("%w: %w", ErrValue, err)
	}
	return net.JoinHostPort(ip.String(), port), nil
}
