package nbd

import "net"

// KernelConn is a connection of the kernel's NBD driver. It has no handshake: the driver was configured by netlink and
// starts with the transmission phase.
//
// It does not count in OpenCount: only the kernel knows whether the block device is open.
type KernelConn struct{ c *conn }

// Done returns a channel that is closed when the connection has ended and its requests in flight are finished.
func (k *KernelConn) Done() <-chan struct{} { return k.c.done }

// Err returns why the connection ended. It is valid after Done.
func (k *KernelConn) Err() error { return k.c.err }

// ServeKernel serves the export on nc, whose other end belongs to the kernel's NBD driver. It closes nc when the
// connection ends. received is what another process has already read from the connection (Handed).
//
// When the export is removed, requests that the kernel has sent until then are still served. The next one fails at the
// sender instead of getting lost. This holds for a unix socket; on others the client has to send requests again.
func (s *Server) ServeKernel(nc net.Conn, name string, received []byte) (*KernelConn, error) {
	kc := &KernelConn{}
	err := s.serveNegotiated(nc, &listener{only: &name, local: true}, func(c *conn) {
		kc.c = c
		c.kernelConn = kc
		c.peer = "kernel"
		c.received = received
	})
	if err != nil {
		return nil, err
	}
	return kc, nil
}

// drainsOnStop reports whether the connection serves the requests that have arrived before it ends.
func (c *conn) drainsOnStop() bool { return c.kernelConn != nil }

// stopReading ends the receiver: at once, or after the data that has arrived.
func (c *conn) stopReading() {
	if w, ok := c.wire.(*sockWire); ok && c.drainsOnStop() {
		w.Drain()
		return
	}
	c.wire.StopReading()
}
