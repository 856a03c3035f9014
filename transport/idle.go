package transport

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"strconv"
	"time"
)

// A node with hundreds of resources has hundreds of idle log subscriptions. While the client also has a tree stream
// from the same server, the heartbeats of that stream show that the server is alive. So an idle subscription gets only
// a tenth of the usual heartbeats, and ends when the tree stream times out. A failure of a single connection is
// detected by TCP keepalive, or by these few heartbeats.

const (
	// idleAfter is the number of heartbeats in a row after which a log subscription is idle.
	idleAfter = 10
	// idleIntervals is the time between two heartbeats of an idle subscription, in heartbeat intervals.
	idleIntervals = 10
	maxIdle       = 1000
)

// parseIdle returns the query parameter idle: how many heartbeat intervals an idle subscription may send nothing. 0:
// the client does not know idle subscriptions.
func parseIdle(query url.Values) (intervals int, err error) {
	text := query.Get("idle")
	if text == "" {
		return 0, nil
	}
	if intervals, err = strconv.Atoi(text); err != nil || intervals < 1 || intervals > maxIdle {
		return 0, fmt.Errorf("%w: query parameter idle is %.40q, want 1 to %d", ErrRefused, text, maxIdle)
	}
	return intervals, nil
}

// idleState is the state of a log subscription on the server.
type idleState struct {
	intervals int  // from the query parameter idle
	beats     int  // heartbeats since the last data
	announced bool // the last frame was a heartbeat with flagIdle
}

// heartbeatDelay returns the time until the next heartbeat of a log that does not grow: this many intervals, or up to
// an eighth less. So the heartbeats of hundreds of logs are sent together and wake both machines less often.
func (s *Server) heartbeatDelay(intervals int) time.Duration {
	every := time.Duration(intervals) * s.cfg.HeartbeatInterval
	return every - time.Since(s.started)%max(every/8, 1)
}

// hasTreeStream reports whether the peer has a tree stream from this server.
func (s *Server) hasTreeStream(peer string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.streams[peer+" "+treeStreamKey]) > 0
}

// idleHeartbeat sends a heartbeat, and announces in it if the next one comes later.
func (ls *logStream) idleHeartbeat() error {
	ls.reviewHistory()
	ls.idle.beats++
	ls.idle.announced = ls.idle.intervals > 0 && ls.idle.beats >= idleAfter && ls.c.s.hasTreeStream(ls.c.peer)
	if ls.idle.announced {
		ls.nextHeartbeat.flags = flagIdle
	}
	return ls.heartbeat()
}

// setIdle sets how long the server may send nothing on a log subscription.
func (p *Peer) setIdle(x *exchange, idle bool) {
	if x.conn == nil || x.idle == idle {
		return
	}
	x.idle = idle
	p.mu.Lock()
	defer p.mu.Unlock()
	intervals := 1
	delete(p.idle, x.conn)
	if idle {
		p.idle[x.conn] = true
		intervals = idleIntervals
	}
	x.conn.restartReadTimeout(time.Duration(silentHeartbeats*intervals) * p.cfg.HeartbeatInterval)
}

// expireIdleLogs ends the idle log subscriptions if err is a timeout of the tree stream, because its heartbeats count for
// them.
func (p *Peer) expireIdleLogs(err error) {
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for conn := range p.idle {
		conn.expire()
	}
	clear(p.idle)
}
