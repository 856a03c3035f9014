package transport

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"mars/internal/sys/crowd"
	"mars/internal/sys/wait"
)

// Network creates the sockets of gossip. A nil function means that of package net. faultnet.Host implements them for
// tests.
type Network struct {
	Listen       func(network, addr string) (net.Listener, error)
	ListenPacket func(network, addr string) (net.PacketConn, error)
	Dial         func(ctx context.Context, network, addr string) (net.Conn, error)
}

// maxGossipStreams is the maximum of open incoming streams.
const maxGossipStreams = 256

// gossipNet is a memberlist.Transport with a complete Shutdown: it cancels dials and closes streams, so that memberlist
// does not wait for a peer that does not answer.
type gossipNet struct {
	net       Network
	log       *slog.Logger
	quiet     *crowd.QuietLogger
	listener  net.Listener
	packets   net.PacketConn
	advertise netip.AddrPort
	packetCh  chan *memberlist.Packet
	streamCh  chan net.Conn
	ctx       context.Context
	cancel    context.CancelFunc
	work      sync.WaitGroup

	mu      sync.Mutex
	closed  bool
	streams map[*gossipStream]struct{}
	inbound int
}

func newGossipNet(n Network, bind string, advertise netip.AddrPort, log *slog.Logger, quiet *crowd.QuietLogger) (*gossipNet, error) {
	if n.Listen == nil {
		n.Listen = net.Listen
	}
	if n.ListenPacket == nil {
		n.ListenPacket = net.ListenPacket
	}
	if n.Dial == nil {
		n.Dial = (&net.Dialer{}).DialContext
	}
	g := &gossipNet{
		net: n, log: log, quiet: quiet, advertise: advertise,
		packetCh: make(chan *memberlist.Packet), streamCh: make(chan net.Conn), streams: map[*gossipStream]struct{}{},
	}
	var err error
	if g.listener, err = n.Listen("tcp", bind); err != nil {
		return nil, err
	}
	// UDP uses the port of TCP, also if the kernel chose it. The address of a TCP listener lacks the interface of a
	// link-local address.
	where := g.listener.Addr().String()
	if host, _, err := net.SplitHostPort(bind); err == nil && strings.Contains(host, "%") {
		if _, port, err := net.SplitHostPort(where); err == nil {
			where = net.JoinHostPort(host, port)
		}
	}
	if g.packets, err = n.ListenPacket("udp", where); err != nil {
		g.listener.Close()
		return nil, err
	}
	if uc, ok := g.packets.(*net.UDPConn); ok {
		setReceiveBuffer(uc, 2<<20) // gossip of large clusters arrives in bursts
	}
	if err := g.completeAdvertised(); err != nil {
		g.listener.Close()
		g.packets.Close()
		return nil, err
	}
	g.ctx, g.cancel = context.WithCancel(context.Background())
	g.work.Go(g.accept)
	g.work.Go(g.receive)
	return g, nil
}

// completeAdvertised fills the missing parts of the advertised address from the bound one.
func (g *gossipNet) completeAdvertised() error {
	bound, err := netip.ParseAddrPort(g.listener.Addr().String())
	if err != nil {
		return err
	}
	ip, port := g.advertise.Addr(), g.advertise.Port()
	if !ip.IsValid() {
		ip = bound.Addr()
	}
	if ip.IsUnspecified() {
		return fmt.Errorf("bound to %v, which is no address that peers could use: set the address to advertise", bound)
	}
	port = cmp.Or(port, bound.Port())
	g.advertise = netip.AddrPortFrom(ip.Unmap(), port)
	return nil
}

func (g *gossipNet) accept() {
	retry := wait.Backoff{Min: 5 * time.Millisecond, Max: time.Second}
	for {
		c, err := g.listener.Accept()
		if g.ctx.Err() != nil {
			if err == nil {
				c.Close()
			}
			return
		}
		if err != nil {
			pause := retry.Next()
			g.quiet.Warn("accept", "cannot accept gossip connections", "err", err, "retry_in", pause)
			if wait.Sleep(g.ctx, pause) != nil {
				return
			}
			continue
		}
		retry.Reset()
		s := g.track(c, true)
		if s == nil {
			g.quiet.Warn("streams", "too many gossip connections, dropping one",
				"remote", c.RemoteAddr().String(), "limit", maxGossipStreams)
			continue
		}
		select {
		case g.streamCh <- s:
		case <-g.ctx.Done():
			s.Close()
			return
		}
	}
}

func (g *gossipNet) receive() {
	buf := make([]byte, 65536)
	for {
		n, from, err := g.packets.ReadFrom(buf)
		now := time.Now()
		if g.ctx.Err() != nil {
			return
		}
		if err != nil {
			// These are ICMP errors of earlier packets. The pause limits their rate.
			g.quiet.Warn("packet", "cannot receive gossip packets", "err", err)
			if wait.Sleep(g.ctx, 10*time.Millisecond) != nil {
				return
			}
			continue
		}
		if n == 0 {
			continue
		}
		p := &memberlist.Packet{Buf: append([]byte(nil), buf[:n]...), From: from, Timestamp: now}
		select {
		case g.packetCh <- p:
		case <-g.ctx.Done():
			return
		}
	}
}

// gossipStream removes itself from gossipNet.streams when it is closed.
type gossipStream struct {
	net.Conn
	g       *gossipNet
	inbound bool
	once    sync.Once
}

func (s *gossipStream) Close() error {
	s.once.Do(func() {
		s.g.mu.Lock()
		defer s.g.mu.Unlock()
		delete(s.g.streams, s)
		if s.inbound {
			s.g.inbound--
		}
	})
	return s.Conn.Close()
}

// track registers a stream. It returns nil, and closes c, if there are too many streams.
func (g *gossipNet) track(c net.Conn, inbound bool) *gossipStream {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed || (inbound && g.inbound >= maxGossipStreams) {
		c.Close()
		return nil
	}
	s := &gossipStream{Conn: c, g: g, inbound: inbound}
	g.streams[s] = struct{}{}
	if inbound {
		g.inbound++
	}
	return s
}

// FinalAdvertiseAddr returns the address that completeAdvertised has determined.
func (g *gossipNet) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IP(g.advertise.Addr().AsSlice()), int(g.advertise.Port()), nil
}

// withZone adds the network interface to a link-local address, because memberlist drops it. All members are on the
// interface of this node.
func (g *gossipNet) withZone(addr string) (netip.AddrPort, error) {
	ap, err := netip.ParseAddrPort(addr)
	if ip := ap.Addr(); err == nil && ip.Is6() && ip.IsLinkLocalUnicast() && ip.Zone() == "" {
		ap = netip.AddrPortFrom(ip.WithZone(g.advertise.Addr().Zone()), ap.Port())
	}
	return ap, err
}

func (g *gossipNet) WriteTo(b []byte, addr string) (time.Time, error) {
	ap, err := g.withZone(addr)
	if err != nil {
		return time.Time{}, err
	}
	_, err = g.packets.WriteTo(b, net.UDPAddrFromAddrPort(ap))
	return time.Now(), err
}

func (g *gossipNet) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return g.WriteTo(b, a.Addr)
}

func (g *gossipNet) PacketCh() <-chan *memberlist.Packet { return g.packetCh }

func (g *gossipNet) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(g.ctx, timeout)
	defer cancel()
	if ap, err := g.withZone(addr); err == nil {
		addr = ap.String()
	}
	c, err := g.net.Dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	if s := g.track(c, false); s != nil {
		return s, nil
	}
	return nil, errClosed
}

func (g *gossipNet) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return g.DialTimeout(a.Addr, timeout)
}

func (g *gossipNet) StreamCh() <-chan net.Conn { return g.streamCh }

// Shutdown closes all sockets, so that memberlist does not wait for any of them.
func (g *gossipNet) Shutdown() error {
	g.mu.Lock()
	g.closed = true
	list := slices.Collect(maps.Keys(g.streams))
	g.mu.Unlock()
	g.cancel()
	g.listener.Close()
	g.packets.Close()
	for _, s := range list {
		s.Close()
	}
	g.work.Wait()
	return nil
}
