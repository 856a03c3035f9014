package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"
)

// In synchronous mode each commit waits for a report of the replica. A resource that reports often gets a standing
// connection, on which a report is one line without a reply: the name of the log, a space and the length. The server
// closes the connection instead of refusing a report, and when it has been unused for IdleTimeout.

const (
	// frequentReports is the longest time between two reports that open a standing connection.
	frequentReports = time.Second
	// reopenPause is the time between the end of a standing connection and the next one.
	reopenPause = time.Second
	// maxReportLine is the limit for one line, in bytes.
	maxReportLine = 1024
)

// reports serves a standing connection.
func (c *call) reports() error {
	return serveUpgrade(c, toReports, func(h Handler, ctx context.Context, peer, resource string) (func(io.ReadWriteCloser), error) {
		return func(conn io.ReadWriteCloser) {
			c.conn.restartReadTimeout(c.s.cfg.IdleTimeout)
			err := receiveReports(conn, func(log string, length int64) error {
				return h.Received(ctx, peer, resource, log, length)
			})
			c.s.log.Debug("connection for reports ended", "peer", peer, "resource", resource, "err", err)
		}, nil
	})
}

// receiveReports passes each report to take, until one of them fails. A line that the end of the connection has cut off
// is no report.
func receiveReports(conn io.Reader, take func(log string, length int64) error) error {
	lines := bufio.NewReaderSize(conn, maxReportLine)
	for {
		line, err := lines.ReadSlice('\n')
		if err != nil {
			return err
		}
		log, length, err := parseReport(string(line[:len(line)-1]))
		if err != nil {
			return err
		}
		if err := take(log, length); err != nil {
			return err
		}
	}
}

func parseReport(line string) (log string, length int64, err error) {
	log, number, _ := strings.Cut(line, " ")
	n, err := strconv.ParseUint(number, 10, 62)
	return log, int64(n), errors.Join(err, checkLogName(log))
}

// Acknowledge is like Received, but frequent reports of a resource do not wait for a reply. Such a report may be lost
// if lost is closed later; the caller then repeats it. lost is nil for a report that the peer has accepted.
func (p *Peer) Acknowledge(ctx context.Context, resource, log string, length int64) (lost <-chan struct{}, err error) {
	r := p.reporterOf(resource)
	if conn := r.standing(); conn != nil && conn.send(ctx, log, length) == nil {
		return conn.ended, nil
	}
	if err := p.Received(ctx, resource, log, length); err != nil {
		return nil, err
	}
	if r.beginOpening() {
		p.background(func() { p.keepReportConn(resource, r) })
	}
	return nil, nil
}

func (p *Peer) reporterOf(resource string) *reporter {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reporters[resource] == nil {
		p.reporters[resource] = new(reporter)
	}
	return p.reporters[resource]
}

// background runs a function that Close waits for, unless the Peer is closed.
func (p *Peer) background(run func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		p.calls.Go(run)
	}
}

// keepReportConn opens the standing connection of a resource, and returns when that has ended.
func (p *Peer) keepReportConn(resource string, r *reporter) {
	conn := &reportConn{ended: make(chan struct{})}
	defer close(conn.ended)
	// Without the connection, each report is a request, which tells its own error.
	_ = p.upgrade(p.ctx, toReports, resource, p.cfg.RequestTimeout, func(open io.ReadWriteCloser) error {
		conn.upgradedConn = open.(upgradedConn)
		conn.raw.readTimeout.Store(0) // the server sends nothing
		if err := conn.SetReadDeadline(time.Time{}); err != nil {
			return err
		}
		r.opened(conn)
		_, err := conn.Read(make([]byte, 1))
		return err
	})
	r.closed()
}

// closeReportConns ends the standing connections, so that their last reports are repeated.
func (p *Peer) closeReportConns() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range p.reporters {
		if conn := r.standing(); conn != nil {
			conn.Close()
		}
	}
}

// reporter knows the standing connection of one resource to one peer.
type reporter struct {
	mu          sync.Mutex
	conn        *reportConn // nil while there is none
	busy        bool        // keepReportConn runs
	lastRequest time.Time   // of the last report that has got a reply
	notBefore   time.Time   // for the next connection
}

func (r *reporter) standing() *reportConn {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.conn
}

// beginOpening notes a report that has got a reply. If it returns true, the caller opens the standing connection.
func (r *reporter) beginOpening() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	frequent := now.Sub(r.lastRequest) <= frequentReports
	r.lastRequest = now
	if !frequent || r.busy || now.Before(r.notBefore) {
		return false
	}
	r.busy = true
	return true
}

func (r *reporter) opened(conn *reportConn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.conn = conn
}

func (r *reporter) closed() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.conn = nil
	r.busy = false
	r.notBefore = time.Now().Add(reopenPause)
}

// reportConn is the sending side of a standing connection.
type reportConn struct {
	upgradedConn
	ended chan struct{}
}

// send writes one report. The end of ctx interrupts that by closing the connection.
func (c *reportConn) send(ctx context.Context, log string, length int64) error {
	if err := errors.Join(ctx.Err(), checkLogName(log)); err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { c.Close() })
	defer stop()
	_, err := fmt.Fprintf(c.Conn, "%s %d\n", log, length)
	if err != nil {
		c.Close()
	}
	return err
}
