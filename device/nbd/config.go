package nbd

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"mars/internal/format/nbdproto"
)

// Config are the settings of a Server. The zero value of a field means its default.
type Config struct {
	Log *slog.Logger // default slog.Default

	// DefaultExport chooses the export for clients that name none, on addresses that serve all exports. Default: the
	// only export at the time of the first such client.
	DefaultExport DefaultExporter
	// MaxConns is the maximum of connections of each listener, unfinished handshakes included. A further connection
	// replaces one with an unfinished handshake; if there is none, it is closed at once. A listener that is not a unix
	// socket gets at most a quarter of the process's file descriptors. Default 1024.
	MaxConns int
	// MaxMemory limits the memory of all clients on unix sockets together, and separately that of all other clients, in
	// bytes. One half is for data that is being received or sent, the other for receive buffers. Clients that need more
	// wait. Default 256 MiB.
	MaxMemory int64
	// StallTimeout is how long a client may stop in the middle of a write or of a reply while others wait for memory.
	// Then it is disconnected. Default 30 s.
	StallTimeout time.Duration
	// HandshakeTimeout bounds the time from accept to the first request. Default 10 s.
	HandshakeTimeout time.Duration
	// DrainTimeout is how long a client may take to read its last replies when the server closes the connection. It
	// does not limit the backend. Default 1 s.
	DrainTimeout time.Duration
	// MaxInFlight is the maximum of requests of one connection that the backend has not answered; beyond it the server
	// stops reading from that connection. Default 1024.
	MaxInFlight int
	// MaxInFlightBytes limits the replies of one connection that the backend has not produced or the client has not
	// read, in bytes. One request is always admitted. Default 64 MiB.
	MaxInFlightBytes int64
	// ReadWorkers is the maximum of goroutines in which reads of one export wait for its disk. Default 32.
	ReadWorkers int
	// ReceiveBuffer is the maximum that one receive reads, in bytes, and so the maximum of a batch. Default 512 KiB:
	// more than a unix socket holds.
	ReceiveBuffer int
}

// DefaultExporter chooses the default export. The answer must never change: a client that reconnects must not write to
// another device.
type DefaultExporter interface {
	DefaultExport() (name string, err error)
}

// DefaultConfig is what the zero Config stands for.
func DefaultConfig() Config {
	return Config{
		Log:              slog.Default(),
		MaxConns:         1024,
		MaxMemory:        256 << 20,
		StallTimeout:     30 * time.Second,
		HandshakeTimeout: 10 * time.Second,
		DrainTimeout:     time.Second,
		MaxInFlight:      1024,
		MaxInFlightBytes: 64 << 20,
		ReadWorkers:      32,
		ReceiveBuffer:    512 << 10,
	}
}

// minMemory is the least MaxMemory, in bytes. The largest request fits into it.
const minMemory = 4 * nbdproto.MaxPayload

func (c Config) withDefaults() Config {
	d := DefaultConfig()
	c.Log = cmp.Or(c.Log, d.Log)
	c.MaxConns = cmp.Or(c.MaxConns, d.MaxConns)
	c.MaxMemory = cmp.Or(c.MaxMemory, d.MaxMemory)
	c.StallTimeout = cmp.Or(c.StallTimeout, d.StallTimeout)
	c.HandshakeTimeout = cmp.Or(c.HandshakeTimeout, d.HandshakeTimeout)
	c.DrainTimeout = cmp.Or(c.DrainTimeout, d.DrainTimeout)
	c.MaxInFlight = cmp.Or(c.MaxInFlight, d.MaxInFlight)
	c.MaxInFlightBytes = cmp.Or(c.MaxInFlightBytes, d.MaxInFlightBytes)
	c.ReadWorkers = cmp.Or(c.ReadWorkers, d.ReadWorkers)
	c.ReceiveBuffer = cmp.Or(c.ReceiveBuffer, d.ReceiveBuffer)
	return c
}

// Validate reports settings that cannot work.
func (c Config) Validate() error {
	c = c.withDefaults()
	var errs []error
	bad := func(cond bool, format string, args ...any) {
		if cond {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	bad(c.MaxConns < 0, "nbd: MaxConns %d is negative", c.MaxConns)
	bad(c.MaxMemory < minMemory, "nbd: MaxMemory %d is less than %d", c.MaxMemory, minMemory)
	bad(c.StallTimeout < 0, "nbd: StallTimeout %v is negative", c.StallTimeout)
	bad(c.HandshakeTimeout < 0, "nbd: HandshakeTimeout %v is negative", c.HandshakeTimeout)
	bad(c.DrainTimeout < 0, "nbd: DrainTimeout %v is negative", c.DrainTimeout)
	bad(c.MaxInFlight < 0, "nbd: MaxInFlight %d is negative", c.MaxInFlight)
	bad(c.MaxInFlightBytes < 0, "nbd: MaxInFlightBytes %d is negative", c.MaxInFlightBytes)
	bad(c.ReadWorkers < 0, "nbd: ReadWorkers %d is negative", c.ReadWorkers)
	bad(c.ReceiveBuffer < 4096 || c.ReceiveBuffer > nbdproto.MaxPayload, "nbd: ReceiveBuffer %d is not between 4096 and %d",
		c.ReceiveBuffer, nbdproto.MaxPayload)
	return errors.Join(errs...)
}

// Keys of log lines.
const (
	keyExport   = "export"
	keyPeer     = "peer"
	keyConn     = "conn"
	keyErr      = "err"
	keyListener = "listener"
	keyHint     = "hint"
	keyOpen     = "open"
	keyRetry    = "retry_in"
	keyTLS      = "tls"
)
