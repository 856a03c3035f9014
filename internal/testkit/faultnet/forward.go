package faultnet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Forwarder stands between real processes: what connects to its address reaches
// another one, by the link between two hosts of a Network. Everything that
// crosses that link, by whichever forwarder, shares its Rate.
//
// A link that is held accepts streams and leaves them silent, as a half-open
// host does: the kernel has accepted them. Refuse and Loss reset them at once.
// Jitter also applies to connecting, so that streams arrive in another order than
// they were made in.
type Forwarder struct {
	n        *Network
	from, to string
	target   string
	listener net.Listener
	packets  *net.UDPConn
	ctx      context.Context
	cancel   context.CancelFunc
	work     sync.WaitGroup
	streams  atomic.Int64
	arrived  atomic.Int64 // packets
}

// receiveBuffer is small, so that bytes wait in the process that sends them and
// not in the kernel.
const receiveBuffer = 64 << 10

// Forward accepts streams on the address listen and passes them to target. From
// is the host, of this network, that connects.
func (n *Network) Forward(from, to, listen, target string) (*Forwarder, error) {
	small := func(_, _ string, c syscall.RawConn) (err error) {
		if cerr := c.Control(func(fd uintptr) {
			err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, receiveBuffer)
		}); cerr != nil {
			return cerr
		}
		return err
	}
	l, err := (&net.ListenConfig{Control: small}).Listen(context.Background(), "tcp", listen)
	if err != nil {
		return nil, err
	}
	f := n.forwarder(from, to, target)
	f.listener = l
	f.work.Go(f.accept)
	return f, nil
}

// ForwardPackets does the same with UDP. Answers have to come by another
// forwarder: they go to whatever address the packet says, or nowhere.
func (n *Network) ForwardPackets(from, to, listen, target string) (*Forwarder, error) {
	at, err := net.ResolveUDPAddr("udp", listen)
	if err != nil {
		return nil, err
	}
	dst, err := net.ResolveUDPAddr("udp", target)
	if err != nil {
		return nil, err
	}
	pc, err := net.ListenUDP("udp", at)
	if err != nil {
		return nil, err
	}
	f := n.forwarder(from, to, target)
	f.packets = pc
	f.work.Go(func() { f.receive(dst) })
	return f, nil
}

func (n *Network) forwarder(from, to, target string) *Forwarder {
	f := &Forwarder{n: n, from: from, to: to, target: target}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	return f
}

// Streams counts the open streams.
func (f *Forwarder) Streams() int { return int(f.streams.Load()) }

// Packets counts the packets that were sent to the address so far.
func (f *Forwarder) Packets() int { return int(f.arrived.Load()) }

// Close breaks all streams and returns when nothing of them is left.
func (f *Forwarder) Close() error {
	f.cancel()
	var err error
	if f.listener != nil {
		err = f.listener.Close()
	}
	if f.packets != nil {
		err = f.packets.Close()
	}
	f.work.Wait()
	return err
}

func (f *Forwarder) accept() {
	for {
		c, err := f.listener.Accept()
		if err != nil {
			return
		}
		f.work.Go(func() {
			f.streams.Add(1)
			defer f.streams.Add(-1)
			f.serve(c.(*net.TCPConn))
		})
	}
}

// out and back are the two directions of the link.
func (f *Forwarder) out() Link  { return f.n.link(f.from, f.to) }
func (f *Forwarder) back() Link { return f.n.link(f.to, f.from) }

// rateLimit is what all that goes from one host to another shares.
func (n *Network) rateLimit(from, to string) *rateLimit {
	n.mu.Lock()
	defer n.mu.Unlock()
	k := [2]string{from, to}
	if n.rateLimits[k] == nil {
		n.rateLimits[k] = &rateLimit{}
	}
	return n.rateLimits[k]
}

func refuse(c *net.TCPConn) {
	_ = c.SetLinger(0)
	_ = c.Close()
}

func (f *Forwarder) serve(c *net.TCPConn) {
	u, err := f.connect()
	if err != nil {
		refuse(c)
		return
	}
	near, far := pair(f.n.dice, fakeAddr(f.from, c.RemoteAddr()), fakeAddr(f.to, u.RemoteAddr()), f.out, f.back)
	near.out.path.shared, far.out.path.shared = f.n.rateLimit(f.from, f.to), f.n.rateLimit(f.to, f.from)
	f.n.mu.Lock()
	f.n.dials++
	f.n.streams[near] = f.n.dials
	f.n.mu.Unlock()
	stop := context.AfterFunc(f.ctx, func() {
		for _, x := range []*conn{near, far} {
			x.reset()
			x.Close()
		}
		refuse(c)
		refuse(u)
	})
	var pumps sync.WaitGroup
	pumps.Go(func() { swallow(near, c) })
	pumps.Go(func() { emit(u, far) })
	pumps.Go(func() { swallow(far, u) })
	pumps.Go(func() { emit(c, near) })
	pumps.Wait()
	stop()
	near.Close()
	far.Close()
	_ = c.Close()
	_ = u.Close()
	f.n.mu.Lock()
	delete(f.n.streams, near)
	f.n.mu.Unlock()
}

// fakeAddr is a port on a host of the network.
func fakeAddr(host string, port net.Addr) net.Addr {
	return addr(net.JoinHostPort(host, fmt.Sprint(port.(*net.TCPAddr).Port)))
}

// connect waits while the link is held, and connects to the target.
func (f *Forwarder) connect() (*net.TCPConn, error) {
	for {
		f.n.mu.Lock()
		changed := f.n.changed
		f.n.mu.Unlock()
		out, back := f.out(), f.back()
		if out.Hold || back.Hold {
			select {
			case <-changed:
				continue
			case <-f.ctx.Done():
				return nil, f.ctx.Err()
			}
		}
		if out.Refuse || (out.Loss > 0 && f.n.dice.float() < out.Loss) {
			return nil, syscall.ECONNREFUSED
		}
		d := time.NewTimer(time.Duration(f.n.dice.upTo(int64(out.Jitter))))
		select {
		case <-d.C:
		case <-f.ctx.Done():
			d.Stop()
			return nil, f.ctx.Err()
		}
		c, err := (&net.Dialer{Timeout: 5 * time.Second}).DialContext(f.ctx, "tcp", f.target)
		if err != nil {
			return nil, err
		}
		return c.(*net.TCPConn), nil
	}
}

// maxBacklog is what waits for a limited line before it. Routers that keep
// much more are not what is tested.
const maxBacklog = 200 * time.Millisecond

// swallow moves what a real connection sends into a stream.
func swallow(to *conn, from *net.TCPConn) {
	buf := make([]byte, 32<<10)
	for {
		p := buf
		if to.out.link().Rate > 0 {
			p = buf[:mss]
			if d := to.out.path.shared.backlog() - maxBacklog; d > 0 {
				time.Sleep(min(d, maxBacklog)) // the link may change meanwhile
				if !to.writable() {
					return
				}
				continue
			}
		}
		k, err := from.Read(p)
		if k > 0 {
			if _, werr := to.Write(p[:k]); werr != nil {
				return // emit closes the connection
			}
		}
		switch {
		case errors.Is(err, io.EOF):
			to.closeWrite()
			return
		case err != nil:
			to.reset()
			return
		}
	}
}

// writable tells whether the other end is open.
func (c *conn) writable() bool {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	return !c.out.closed && !c.out.gone && c.out.err == nil
}

// emit moves what arrives by a stream into a real connection.
func emit(to *net.TCPConn, from *conn) {
	buf := make([]byte, 32<<10)
	for {
		k, err := from.Read(buf)
		if k > 0 {
			if _, werr := to.Write(buf[:k]); werr != nil {
				from.reset()
				refuse(to)
				return
			}
		}
		switch {
		case errors.Is(err, io.EOF) && from.wasCut():
			_ = to.Close()
			return
		case errors.Is(err, io.EOF):
			_ = to.CloseWrite()
			return
		case err != nil:
			refuse(to)
			return
		}
	}
}

func (f *Forwarder) receive(dst *net.UDPAddr) {
	buf := make([]byte, 64<<10)
	shared := f.n.rateLimit(f.from, f.to)
	for {
		k, _, err := f.packets.ReadFromUDP(buf)
		if f.ctx.Err() != nil {
			return
		}
		if err != nil {
			continue // an ICMP error of an earlier packet
		}
		f.arrived.Add(1)
		l := f.out()
		if l.Rate > 0 && shared.backlog() > maxBacklog {
			continue // the queue of the line is full
		}
		f.n.packet(l, shared, buf[:k], func(p []byte) { _, _ = f.packets.WriteToUDP(p, dst) })
	}
}
