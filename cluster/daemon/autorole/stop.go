package autorole

import (
	"context"
	"maps"
	"os"
	"slices"
	"time"

	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/sys/systemd"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/symlinktree"
)

// This file tells the peers of a clean shutdown of marsd, and collects the facts about it.

// ShutsDown reports whether the machine of a node stops. A simulation replaces it.
var ShutsDown = func(Config) bool { return systemdStops() }

// stopKind tells what ends together with this marsd.
type stopKind int

const (
	notStopping stopKind = iota
	reloading            // the next marsd follows at once
	stopping
	shuttingDown
)

// stopState is the state of an orderly stop. Service.mu guards it.
type stopState struct {
	kind    stopKind
	unsent  map[string]logfile.Position // see Beacon
	began   time.Time
	changed time.Time
}

// addTo adds the stop to a heartbeat.
func (s *stopState) addTo(b *beacon) {
	b.ShutsDown = s.kind == shuttingDown
	b.Restarts = s.kind == reloading || s.kind == stopping
	b.Unsent = maps.Clone(s.unsent)
}

// BeginStop notes that marsd is shutting down cleanly. It reports whether the primary roles have to move because the
// machine shuts down, too.
func (s *Service) BeginStop(reload bool) (shutsDown bool) {
	s.mu.Lock()
	concerned := len(s.parts) > 0
	s.mu.Unlock()
	kind := stopping
	if reload {
		kind = reloading
	} else if concerned && ShutsDown(s.cfg) {
		kind = shuttingDown
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.stop = stopState{kind: kind, unsent: map[string]logfile.Position{}, began: s.now(), changed: s.now()}
	for _, p := range s.parts {
		p.noteUnsent()
	}
	return kind == shuttingDown
}

// AnnounceStop returns when the peers know the present state of the stop, or are unreachable.
func (s *Service) AnnounceStop() {
	for list := s.uninformed(); len(list) > 0; list = s.uninformed() {
		for _, p := range list {
			wait.TrySend(p.hurry)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// uninformed returns the connected members that have answered no heartbeat since the last change of the stop.
func (s *Service) uninformed() (list []*peer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.group.peers {
		connected := len(p.reports) > 0 && s.now().Sub(p.answered) < beaconSilence
		if connected && !p.answered.After(s.stop.changed) {
			list = append(list, p)
		}
	}
	return list
}

// systemdStops reports whether systemd, which has started marsd, stops the machine.
func systemdStops() bool {
	if os.Getenv("SYSTEMD_EXEC_PID") == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return systemd.New(systemd.DefaultConfig()).ShutsDown(ctx)
}

// RestartLease returns until when all standbys wait for the next marsd. It is zero unless each has answered the
// announcement of a restart. It can be called from any goroutine.
func (p *Part) RestartLease() (end time.Time) {
	p.service.mu.Lock()
	defer p.service.mu.Unlock()
	stop := &p.service.stop
	if stop.kind != reloading && stop.kind != stopping {
		return end
	}
	for _, s := range p.enrolled() {
		notes := p.term.other(s.Node)
		if notes.instance != s.Instance || !notes.granted.After(stop.began) {
			return time.Time{}
		}
		if until := notes.granted.Add(failover.WithMargin(failover.RestartGrace)); end.IsZero() || until.Before(end) {
			end = until
		}
	}
	return end
}

// ContinueRestart keeps announcing the restart of the last marsd in the heartbeats, for a duration or until EndRestart.
// The virtual IP of a resource lives for that long, so the standbys must not return to their short timeout. Call it
// before Run.
func (s *Service) ContinueRestart(r symlinktree.Resource, span time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if span > 0 {
		s.restarts[r] = s.now().Add(span)
	}
}

// EndRestart ends ContinueRestart, and tells the peers at once.
func (s *Service) EndRestart(r symlinktree.Resource) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, continues := s.restarts[r]; !continues {
		return
	}
	delete(s.restarts, r)
	for _, p := range s.group.peers {
		wait.TrySend(p.hurry)
	}
}

// continuesRestart reports whether ContinueRestart still holds for a resource. mu is held.
func (s *Service) continuesRestart() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.restarts)), s.now().Before)
}

// closing is what the rounds of a worker have seen of its end.
type closing struct {
	since   time.Time        // zero: marsd does not stop
	written logfile.Position // the end of the log when this node has last been primary
	end     logfile.Position // of the log, once the disk is closed
}

// observeClosing continues the observation of the last round.
func (p *Part) observeClosing(s *symlinktree.Snapshot, f *plan.Facts, now time.Time) closing {
	c := p.seen.closing
	if !f.Closing {
		return c
	}
	if c.since.IsZero() {
		c.since = now
	}
	if p.seen.Logging {
		c.written = p.seen.engine.LogEnd()
	}
	if f.Mode == plan.ModeDetached && f.Busy == "" {
		c.end, _ = history.Read(s, p.Res).Stands(p.Node)
		if c.written.Passed(c.end) { // the last length could not be published
			c.end = c.written
		}
	}
	return c
}

// stopFacts describes the stop of this marsd. Service.mu is held.
func (p *Part) stopFacts(now time.Time) plan.RecordStop {
	kind, c := p.service.stop.kind, p.seen.closing
	stop := plan.RecordStop{ShutsDown: kind == shuttingDown}
	if kind >= stopping && c.end.Log.Host == p.Node {
		stop.Closing = now.Sub(c.since)
		stop.End = c.end
	}
	return stop
}

// returnOf returns the signs that another member comes back. Service.mu is held.
func (p *Part) returnOf(node string, now time.Time) plan.RecordReturn {
	g := p.service.group
	from, notes := g.peer(node), p.term.other(node)
	end, unsent := from.heartbeat.Unsent[p.key]
	if unsent {
		notes.stopped = from.heard
		notes.end = end
	}
	return plan.RecordReturn{
		Restarts:    from.heartbeat.Restarts && !from.heartbeat.ShutsDown,
		Unsent:      unsent || !notes.end.Log.IsZero(), // its next marsd has yet to send that end
		End:         notes.end,
		Stopped:     now.Sub(notes.stopped),
		Reconnected: g.raftStore.ConnectedWithin(node, p.record().Limits.After),
	}
}

// noteUnsent lets the heartbeats of a stopping marsd tell whether a standby can lack flushed writes. In synchronous
// mode none does. Service.mu is held.
func (p *Part) noteUnsent() {
	stop := &p.service.stop
	if stop.kind < stopping || p.key == "" {
		return
	}
	r, standbys := p.record().RoleRecord, p.enrolled()
	if !p.knowsRecord() {
		r, standbys = p.seen.published, p.seen.published.Standbys
	}
	end := p.seen.closing.end
	lacksEnd := func(s schema.Standby) bool {
		report, _ := p.reportOf(s.Node)
		return !report.Has.Reached(end)
	}
	mayLack := end.Log.IsZero() || slices.ContainsFunc(standbys, lacksEnd)
	unsent := r.HeldBy(p.Node) && r.Limits.Sync == 0 && mayLack
	announced, wasUnsent := stop.unsent[p.key]
	switch {
	case unsent && (!wasUnsent || announced != end):
		stop.unsent[p.key] = end
	case !unsent && wasUnsent:
		delete(stop.unsent, p.key)
	default:
		return
	}
	stop.changed = p.service.now()
}

// SendsLog reports whether the worker has to stay, because a member still receives the log of this stopping holder.
func (p *Part) SendsLog() bool { return p.sendsLog }
