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

// deviceUpgrade ends the headers of request and reply. It names the version of the frames.
const deviceUpgrade = "Connection: Upgrade\r\nUpgrade: " + deviceProtocol + "\r\n\r\n"

const deviceProtocol = "mars-device/1"

// device leaves the connection to the handler. No traffic limit applies, because an application waits for each frame.
func (c *call) device() error {
	resource, err := c.resource()
	if err != nil {
		return err
	}
	h, ok := c.s.h.(DeviceServer)
	if !ok || c.r.Header.Get("Upgrade") != deviceProtocol {
		return fmt.Errorf("this node does not serve devices in that protocol: %w", errors.ErrUnsupported)
	}
	serve, err := h.ServeDevice(c.ctx, c.peer, resource)
	if err != nil {
		return err
	}
	secure, _, err := http.NewResponseController(c.w).Hijack() // the peer sends nothing before the reply
	if err != nil {
		return err
	}
	conn := deviceConn{secure, c.conn}
	defer c.s.unregister(c.conn)
	defer conn.Close()
	c.conn.in.enabled = true
	if _, err := io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\n"+deviceUpgrade); err == nil {
		serve(conn)
	}
	return nil
}

// Device calls use with a connection to the device of a resource, and returns its error. The caller writes first. Reads
// fail if the peer sends nothing for the time silence. The end of ctx closes the connection.
func (p *Peer) Device(ctx context.Context, resource string, silence time.Duration, use func(io.ReadWriteCloser) error) error {
	return p.wrapError(ctx, Error{Op: "forward requests", Resource: resource}, p.device(ctx, resource, silence, use))
}

func (p *Peer) device(ctx context.Context, resource string, silence time.Duration, use func(io.ReadWriteCloser) error) error {
	if err := errors.Join(p.cfgErr, checkName("resource", resource)); err != nil {
		return err
	}
	ctx, cancel := p.callContext(ctx)
	defer cancel()
	secure, err := p.dial(ctx, ClassLog)
	if err != nil {
		return err
	}
	conn := deviceConn{secure, timeoutConnOf(secure)}
	context.AfterFunc(ctx, func() { conn.Close() })
	conn.raw.readTimeout.Store(int64(silence))
	if _, err := fmt.Fprintf(conn, "POST /v1/device/%s HTTP/1.1\r\nHost: %s\r\n%s", resource, p.name, deviceUpgrade); err != nil {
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

// deviceConn is a TLS connection that sends the records of one write together, and closes without waiting for the peer.
type deviceConn struct {
	net.Conn
	raw *timeoutConn
}

func (c deviceConn) Write(p []byte) (int, error) {
	c.raw.cork()
	n, err := c.Conn.Write(p)
	return n, errors.Join(err, c.raw.uncork())
}

func (c deviceConn) Close() error { return c.raw.Conn.Close() }
