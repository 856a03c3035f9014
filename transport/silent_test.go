package transport

import (
	"net"
	"net/netip"
	"runtime"
	"sync"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// silentConn is a connection that never sends anything.
type silentConn struct {
	net.Conn
	from net.Addr
	once sync.Once
	gone chan struct{}
}

func newSilentConn(i int) *silentConn {
	from := netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 1, byte(i >> 8), byte(i)}), 1000)
	return &silentConn{from: net.TCPAddrFromAddrPort(from), gone: make(chan struct{})}
}

func (c *silentConn) Read([]byte) (int, error)         { <-c.gone; return 0, net.ErrClosed }
func (c *silentConn) Write([]byte) (int, error)        { return 0, net.ErrClosed }
func (c *silentConn) Close() error                     { c.once.Do(func() { close(c.gone) }); return nil }
func (c *silentConn) RemoteAddr() net.Addr             { return c.from }
func (c *silentConn) SetDeadline(time.Time) error      { return nil }
func (c *silentConn) SetReadDeadline(time.Time) error  { return nil }
func (c *silentConn) SetWriteDeadline(time.Time) error { return nil }

// A connection that sends nothing costs the same however many there are already. So a flood of them does not take
// processor time from the node's clients.
func TestSilentConnectionsCostTheSame(t *testing.T) {
	cost := func(pending int) float64 {
		cfg := testConfig()
		cfg.MaxHandshakes, cfg.HandshakeTimeout = pending, time.Hour
		s := NewServer(testIdentity(t, testSecret(1), "hosta"), nil, cfg)
		defer s.Close()
		g := newAuthListener(s, nil)
		i := 0
		admit := func() { i++; g.startHandshake(newSilentConn(i)) }
		for range pending {
			admit()
		}
		// The goroutines that close replaced connections allocate as well, some of them after the last admission.
		const admissions = 2000
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range admissions {
			admit()
		}
		testutil.WaitFor(t, time.Minute, "the replaced connections are closed", func() bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			return len(s.conns) == pending && s.pending.Len() == pending
		})
		runtime.ReadMemStats(&after)
		return float64(after.Mallocs-before.Mallocs) / admissions
	}
	few, many := cost(16), cost(2048)
	t.Logf("allocations for a silent connection: %v among 16, %v among 2048", few, many)
	if many > 2*few || many > 200 {
		t.Errorf("a silent connection costs %v allocations among 16 and %v among 2048, want about the same and at most 200", few, many)
	}
}
