package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

// DeviceServer is a Handler that also serves devices that are open on other nodes. Without it such requests fail with
// errors.ErrUnsupported.
type DeviceServer interface {
	// ServeDevice returns the function that serves the connection. The transport does not know its frames.
	ServeDevice(ctx context.Context, peer, resource string) (serve func(io.ReadWriteCloser), err error)
}

// ChannelServer is a Handler that also serves named channels between two nodes. Without it such requests fail with
// errors.ErrUnsupported.
type ChannelServer interface {
	// ServeChannel returns the function that serves the connection. The transport does not know its messages.
	ServeChannel(ctx context.Context, peer, channel string) (serve func(io.ReadWriteCloser), err error)
}

// upgrade is a kind of request after which the connection belongs to the handler.
type upgrade string

const (
	toDevice  upgrade = "device"
	toChannel upgrade = "channel"
	toReports upgrade = "reports"
)

func (u upgrade) protocol() string { return "mars-" + string(u) + "/1" }

// headers ends request and reply.
func (u upgrade) headers() string {
	return "Connection: Upgrade\r\nUpgrade: " + u.protocol() + "\r\n\r\n"
}

func (c *call) device() error { return serveUpgrade(c, toDevice, DeviceServer.ServeDevice) }

func (c *call) channel() error { return serveUpgrade(c, toChannel, ChannelServer.ServeChannel) }

// serveUpgrade leaves the connection to the handler. No traffic limit applies, because an application waits for each frame.
func serveUpgrade[H any](c *call, u upgrade, open func(H, context.Context, string, string) (func(io.ReadWriteCloser), error)) error {
	name, err := c.resource()
	if err != nil {
		return err
	}
	h, ok := c.s.h.(H)
	if !ok || c.r.Header.Get("Upgrade") != u.protocol() {
		return fmt.Errorf("this node does not serve %ss in that protocol: %w", u, errors.ErrUnsupported)
	}
	serve, err := open(h, c.ctx, c.peer, name)
	if err != nil {
		return err
	}
	secure, _, err := http.NewResponseController(c.w).Hijack() // the peer sends nothing before the reply
	if err != nil {
		return err
	}
	conn := upgradedConn{secure, c.conn}
	defer c.s.unregister(c.conn)
	defer conn.Close()
	c.conn.in.enabled = true
	if _, err := io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\n"+u.headers()); err == nil {
		serve(conn)
	}
	return nil
}

// Device calls use with a connection to the device of a resource, and returns its error. The caller writes first. Reads
// fail if the peer sends nothing for the duration silence. The end of ctx closes the connection.
func (p *Peer) Device(ctx context.Context, resource string, silence time.Duration, use func(io.ReadWriteCloser) error) error {
	return p.wrapError(ctx, Error{Op: "forward requests", Resource: resource}, p.upgrade(ctx, toDevice, resource, silence, use))
}

// Channel calls use with a connection to a channel of a ChannelServer, under the same rules as Device.
func (p *Peer) Channel(ctx context.Context, channel string, silence time.Duration, use func(io.ReadWriteCloser) error) error {
	return p.wrapError(ctx, Error{Op: "use the channel " + channel}, p.upgrade(ctx, toChannel, channel, silence, use))
}

func (p *Peer) upgrade(ctx context.Context, u upgrade, name string, silence time.Duration, use func(io.ReadWriteCloser) error) error {
	if err := errors.Join(p.cfgErr, checkName("resource", name)); err != nil {
		return err
	}
	ctx, cancel := p.callContext(ctx)
	defer cancel()
	secure, err := p.dial(ctx, ClassLog, p.dials)
	if err != nil {
		return err
	}
	conn := upgradedConn{secure, timeoutConnOf(secure)}
	context.AfterFunc(ctx, func() { conn.Close() })
	conn.raw.readTimeout.Store(int64(silence))
	if _, err := fmt.Fprintf(conn, "POST /v1/%s/%s HTTP/1.1\r\nHost: %s\r\n%s", u, name, p.name, u.headers()); err != nil {
		return err
	}
	reply, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxSmallBody)), nil)
	if err != nil {
		return err
	}
	if reply.StatusCode != http.StatusSwitchingProtocols {
		return refusalIn(reply)
	}
	return use(conn)
}

// upgradedConn is a TLS connection that sends the records of one write together, and closes without waiting for the peer.
type upgradedConn struct {
	net.Conn
	raw *timeoutConn
}

func (c upgradedConn) Write(p []byte) (int, error) {
	c.raw.cork()
	n, err := c.Conn.Write(p)
	return n, errors.Join(err, c.raw.uncork())
}

func (c upgradedConn) Close() error { return c.raw.Conn.Close() }
