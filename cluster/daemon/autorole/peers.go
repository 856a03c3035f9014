package autorole

import (
	"context"
	"fmt"
	"io"
	"time"

	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

// reportDelay is how long a report can wait for others if no FLUSH waits for it.
const reportDelay = 100 * time.Millisecond

// peer is what a node knows of another one.
type peer struct {
	heard     time.Time // when this node has last granted a lease to the peer. The start of marsd counts as a grant
	heartbeat beacon    // the last one
	answered  time.Time // when this node has sent the last heartbeat that the peer has answered
	reports   beaconReports
	reported  time.Time          // when a report has last changed
	hurry     chan struct{}      // makes the next heartbeat go out at once
	cancel    context.CancelFunc // ends the heartbeats to the peer; nil: there are none
}

// peer returns the state of a node. mu is held.
func (g *group) peer(node string) *peer {
	if g.peers[node] == nil {
		g.peers[node] = &peer{heard: g.started, hurry: make(chan struct{}, 1)}
	}
	return g.peers[node]
}

// steady reports whether all needed peers send and answer heartbeats, and have reported no recent change. mu is held.
func (g *group) steady(now time.Time) bool {
	for _, p := range g.peers {
		if p.cancel != nil && (max(now.Sub(p.heard), now.Sub(p.answered)) > maxTickInterval || now.Sub(p.reported) < idleAfter) {
			return false
		}
	}
	return true
}

// keepConnections sends heartbeats to exactly the needed nodes. While marsd stops, the heartbeats continue even after
// the workers of the resources have exited. mu is held.
func (s *Service) keepConnections(g *group, needed map[string]bool) {
	for node := range needed {
		g.peer(node)
	}
	for node, p := range g.peers {
		if needed[node] && p.cancel == nil {
			var ctx context.Context
			ctx, p.cancel = context.WithCancel(g.ctx)
			g.wg.Go(func() { s.sendHeartbeats(ctx, node, p) })
		} else if !needed[node] && p.cancel != nil && s.stop.kind == notStopping {
			p.cancel()
			p.cancel, p.reports = nil, nil
		}
	}
}

// sendHeartbeats connects to a peer again and again.
func (s *Service) sendHeartbeats(ctx context.Context, node string, p *peer) {
	for ; ctx.Err() == nil; _ = wait.Sleep(ctx, tick) {
		attempt, cancel := context.WithCancel(ctx)
		connecting, reports := time.AfterFunc(beaconSilence, cancel), beaconReports{}
		sender := beaconSender{Next: s.nextHeartbeat, Hurry: p.hurry, Take: func(changed beaconReports, sent time.Time) {
			s.mu.Lock()
			defer s.mu.Unlock()
			connecting.Stop()
			if ctx.Err() == nil {
				p.reports = reports
				s.takeReply(node, p, changed, sent)
			}
		}}
		err := s.connect(attempt, node, heartbeatChannel, beaconSilence, sender.Run)
		connecting.Stop()
		cancel()
		s.cfg.Log.Debug("the heartbeat connection has closed", logkey.Peer, node, logkey.Err, err)
	}
}

func (s *Service) nextHeartbeat() (beacon, time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := beacon{Group: s.group.id}
	s.stop.addTo(&b)
	b.Restarts = b.Restarts || s.continuesRestart()
	return b, s.now()
}

// takeReply handles a reply to a heartbeat; see beaconSender.Take. mu is held.
func (s *Service) takeReply(node string, from *peer, changed beaconReports, sent time.Time) {
	if len(changed) > 0 {
		from.reported = s.now()
	}
	for key, report := range changed {
		from.reports[key] = report
		if report == (beaconReport{}) {
			delete(from.reports, key)
		}
		if p := s.parts[key]; p != nil {
			p.expectVersion(report.Version)
			p.enforce()
		}
	}
	if sent.IsZero() {
		return
	}
	from.answered = sent
	for key, report := range from.reports {
		if p := s.parts[key]; p != nil {
			p.takeLeaseGrant(node, report, sent)
		}
	}
}

// listener is a connection on which a peer gets the reports of this node.
type listener struct {
	node    string
	changed beaconReports
	hurry   chan struct{}
	delayed bool // a timer will send on hurry
}

// answerHeartbeats answers the heartbeats of a peer, and thereby grants it leases.
func (s *Service) answerHeartbeats(g *group, node string, conn io.ReadWriteCloser) {
	defer context.AfterFunc(g.ctx, func() { conn.Close() })()
	l := &listener{node: node, changed: beaconReports{}, hurry: make(chan struct{}, 1)}
	s.mu.Lock()
	g.listeners[l] = true
	for key, p := range s.parts {
		l.changed[key] = p.reported
	}
	s.mu.Unlock()
	err := beaconResponder{Hurry: l.hurry,
		Hear: func(b beacon) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			if b.Group != g.id || s.group != g {
				return fmt.Errorf("%s has other voters", node)
			}
			p := g.peer(node)
			p.heard, p.heartbeat = s.now(), b
			return nil
		},
		Changed: func() (changed beaconReports) {
			s.mu.Lock()
			defer s.mu.Unlock()
			changed = l.changed
			l.changed = beaconReports{}
			l.delayed = false
			return changed
		},
	}.Run(conn)
	s.cfg.Log.Debug("the heartbeats of a peer have stopped", logkey.Peer, node, logkey.Err, err)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(g.listeners, l)
}

// send passes a report to all peers, and at once to those for which it is urgent. mu is held.
func (g *group) send(key string, report beaconReport, urgent func(node string) bool) {
	for l := range g.listeners {
		l.changed[key] = report
		if urgent(l.node) {
			wait.TrySend(l.hurry)
		} else if !l.delayed {
			l.delayed = true
			time.AfterFunc(reportDelay, func() { wait.TrySend(l.hurry) })
		}
	}
}
