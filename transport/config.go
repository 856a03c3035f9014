package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"
)

// protocol is the version of the wire protocol. It is also in the paths (/v1/).
const protocol = 1

// Class is a kind of traffic. The classes of a peer have separate connections and token buckets, so that they do not
// delay each other.
type Class int

const (
	ClassTree Class = iota // hello, tree exchange, nudge
	ClassLog               // log subscriptions
	ClassSync              // range reads and digests
	numClasses
)

func (c Class) String() string {
	switch c {
	case ClassTree:
		return "tree"
	case ClassLog:
		return "log"
	case ClassSync:
		return "sync"
	}
	return fmt.Sprintf("class %d", int(c))
}

// Limits are sending rates in bytes per second for each peer, 0 = unlimited.
type Limits struct{ Tree, Log, Sync int64 }

func (l Limits) of(c Class) int64 { return [numClasses]int64{l.Tree, l.Log, l.Sync}[c] }

// DSCP are code points (0 to 63) for each class, 0 = the system's default. The sender of the data sets them.
type DSCP struct{ Tree, Log, Sync int }

func (d DSCP) of(c Class) int { return [numClasses]int{d.Tree, d.Log, d.Sync}[c] }

// Config are the settings of Server and Peer. A zero field means its default.
type Config struct {
	Log *slog.Logger

	// HeartbeatInterval is how often an idle stream sends a heartbeat. The receiver ends the connection after
	// silentHeartbeats (3) intervals without data. Both ends must use the same value. Default 1 s.
	HeartbeatInterval time.Duration
	// DialTimeout limits the TCP connect, HandshakeTimeout the time from then until the peer is authenticated and has
	// sent its request. Default 5 s and 10 s.
	DialTimeout, HandshakeTimeout time.Duration
	// RequestTimeout limits the time until a reply begins, and gaps within a reply that has no heartbeats. Default 30
	// s.
	RequestTimeout time.Duration
	// WriteTimeout is how long the network may accept no data that is being sent. Default 30 s.
	WriteTimeout time.Duration
	// IdleTimeout is how long an unused connection stays open. Default 90 s.
	IdleTimeout time.Duration
	// StreamAge is the maximum age of a stream. The caller then subscribes again, and a forgotten stream ends. Default
	// 1 h.
	StreamAge time.Duration
	// UserTimeout is TCP_USER_TIMEOUT: a connection ends if sent data is not acknowledged for this time. Default 20 s.
	// KeepAlive is the interval of TCP keepalive probes; the connection ends after 3 lost probes. Default 5 s.
	UserTimeout, KeepAlive time.Duration

	// MaxConns is the maximum of authenticated connections of a server, MaxPeerConns that of one peer. MaxHandshakes is
	// the maximum of unfinished handshakes; beyond it the address with most of them loses its oldest. MaxRequests is
	// the maximum of tree requests that run at the same time, and separately of sync requests. Defaults 16384, 4096,
	// 1024, 64.
	MaxConns, MaxPeerConns, MaxHandshakes, MaxRequests int

	// LogConnections is the maximum of TCP connections of one log subscription. It uses more than one while that is too
	// slow for a WAN. Default and maximum 64.
	LogConnections int

	Limits Limits
	// NoCompression: a server sends no compressed frames and a peer requests none, until SetCompression.
	NoCompression bool
	// AlwaysCompress: a server compresses also if the network is faster than the compressor.
	AlwaysCompress bool
	DSCP           DSCP
	// Congestion is TCP_CONGESTION ("bbr", "cubic"), "" = the system's default, "auto" = bbr if the kernel allows it.
	Congestion string

	// LogInterval is the least time between two log lines of one kind about events that any client can cause. Default
	// 10 s.
	LogInterval time.Duration

	// Dial replaces the TCP dialer, for tests.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// maxDials is the maximum of connections to one peer that are being made at the same time, so that hundreds of streams
// that start together do not exceed its limit of handshakes.
const maxDials = 16

// silentHeartbeats is the number of heartbeat intervals without data after which a stream ends.
const silentHeartbeats = 3

// DefaultConfig returns the defaults of all fields.
func DefaultConfig() Config {
	return Config{
		Log:               slog.Default(),
		HeartbeatInterval: time.Second,
		DialTimeout:       5 * time.Second,
		HandshakeTimeout:  10 * time.Second,
		RequestTimeout:    30 * time.Second,
		WriteTimeout:      30 * time.Second,
		IdleTimeout:       90 * time.Second,
		StreamAge:         time.Hour,
		UserTimeout:       20 * time.Second,
		KeepAlive:         5 * time.Second,
		MaxConns:          16384,
		MaxPeerConns:      4096,
		MaxHandshakes:     1024,
		MaxRequests:       64,
		LogConnections:    maxSubstreams,
		LogInterval:       10 * time.Second,
	}
}

// Validate reports the first invalid value. Zero is always valid.
func (c Config) Validate() error {
	for _, d := range []struct {
		name string
		v    time.Duration
	}{
		{"HeartbeatInterval", c.HeartbeatInterval}, {"DialTimeout", c.DialTimeout}, {"HandshakeTimeout", c.HandshakeTimeout},
		{"RequestTimeout", c.RequestTimeout}, {"WriteTimeout", c.WriteTimeout}, {"IdleTimeout", c.IdleTimeout},
		{"StreamAge", c.StreamAge}, {"UserTimeout", c.UserTimeout}, {"KeepAlive", c.KeepAlive}, {"LogInterval", c.LogInterval},
	} {
		if d.v != 0 && (d.v < time.Millisecond || d.v > 24*time.Hour) {
			return fmt.Errorf("transport config: %s is %v, want 1ms to 24h", d.name, d.v)
		}
	}
	if d := c.withDefaults(); d.RequestTimeout < 2*d.HeartbeatInterval {
		return fmt.Errorf("transport config: RequestTimeout %v is below two heartbeats of %v, "+
			"the first of which comes late in a slow reply", d.RequestTimeout, d.HeartbeatInterval)
	}
	for _, n := range []struct {
		name string
		v    int
	}{{"MaxConns", c.MaxConns}, {"MaxPeerConns", c.MaxPeerConns}, {"MaxHandshakes", c.MaxHandshakes},
		{"MaxRequests", c.MaxRequests}, {"LogConnections", c.LogConnections}} {
		if n.v < 0 {
			return fmt.Errorf("transport config: %s is %d, want at least 1", n.name, n.v)
		}
	}
	if c.LogConnections > maxSubstreams {
		return fmt.Errorf("transport config: LogConnections is %d, at most %d", c.LogConnections, maxSubstreams)
	}
	if err := (&Traffic{Limits: c.Limits}).Validate(); err != nil {
		return fmt.Errorf("transport config: %w", err)
	}
	for class := range numClasses {
		if d := c.DSCP.of(class); d < 0 || d > 63 {
			return fmt.Errorf("transport config: DSCP of class %v is %d, want 0 to 63", class, d)
		}
	}
	if len(c.Congestion) > 15 {
		return errors.New("transport config: name of the congestion control is longer than 15 characters")
	}
	return nil
}

// withDefaults fills the zero fields.
func (c Config) withDefaults() Config {
	d := DefaultConfig()
	c.Log = cmp.Or(c.Log, d.Log)
	c.HeartbeatInterval = cmp.Or(c.HeartbeatInterval, d.HeartbeatInterval)
	c.DialTimeout = cmp.Or(c.DialTimeout, d.DialTimeout)
	c.HandshakeTimeout = cmp.Or(c.HandshakeTimeout, d.HandshakeTimeout)
	c.RequestTimeout = cmp.Or(c.RequestTimeout, d.RequestTimeout)
	c.WriteTimeout = cmp.Or(c.WriteTimeout, d.WriteTimeout)
	c.IdleTimeout = cmp.Or(c.IdleTimeout, d.IdleTimeout)
	c.StreamAge = cmp.Or(c.StreamAge, d.StreamAge)
	c.UserTimeout = cmp.Or(c.UserTimeout, d.UserTimeout)
	c.KeepAlive = cmp.Or(c.KeepAlive, d.KeepAlive)
	c.MaxConns = cmp.Or(c.MaxConns, d.MaxConns)
	c.MaxPeerConns = cmp.Or(c.MaxPeerConns, d.MaxPeerConns)
	c.MaxHandshakes = cmp.Or(c.MaxHandshakes, d.MaxHandshakes)
	c.MaxRequests = cmp.Or(c.MaxRequests, d.MaxRequests)
	c.LogConnections = cmp.Or(c.LogConnections, d.LogConnections)
	c.LogInterval = cmp.Or(c.LogInterval, d.LogInterval)
	return c
}
