package plan

import (
	"slices"
	"time"

	"mars/cluster/model/failover"
	"mars/logfile"
)

// This file keeps an orderly stop of the holder from losing writes.

// How long a stopping holder sends its log. If only marsd stops, applications can be waiting for the next one.
const (
	sendAtShutdown = 30 * time.Second
	sendAtRestart  = 3 * time.Second
)

// RecordStop describes the orderly stop of this marsd. It is zero for a reload.
type RecordStop struct {
	ShutsDown bool             // the machine stops, too
	Closing   time.Duration    // since the resource has begun to close
	End       logfile.Position // of the log of this holder; zero while it can grow
}

// RecordReturn has the signs that an unreachable member comes back.
type RecordReturn struct {
	Restarts    bool             // only its marsd stops, or reloads
	Unsent      bool             // it has stopped cleanly, before it knew that each standby had its flushed writes
	End         logfile.Position // of its log, with Unsent; zero: unknown
	Stopped     time.Duration    // since the last heartbeat of that stop
	Reconnected bool             // it has just got a new connection to a voter
}

func (s RecordStop) logEnded() bool { return !s.End.Log.IsZero() }

// sendsLog reports whether the stopping holder waits for a member that receives the rest of its log.
func (f *RecordFacts) sendsLog() bool {
	limit := sendAtRestart
	if f.Stop.ShutsDown {
		limit = sendAtShutdown
	}
	if !f.Stop.logEnded() || f.Stop.Closing >= limit {
		return false
	}
	anyMember := f.Stop.ShutsDown && len(f.Record.Standbys) == 0
	return slices.ContainsFunc(f.Members, func(m RecordMember) bool {
		lacks := m.Reported && m.Unfit == "" && !m.Has.Reached(f.Stop.End)
		// An unreachable standby does not know of the stop, so the holder stays until it has dropped that one.
		standby := slices.Contains(f.Record.Standbys, m.Standby)
		return lacks && (standby || (anyMember && m.Silence < f.Record.Limits.After))
	})
}

// OffersLog reports whether another member stops, and still sends the rest of its log. Only the heartbeats of automatic
// failover tell that, because its heartbeats in the tree have stopped.
func (f *RecordFacts) OffersLog(node string) bool {
	m, _ := f.member(node)
	return m.Unsent && m.Stopped < f.Record.Limits.After
}

// AwaitsReboot reports whether a failover to this member could lose flushed writes of a holder that has stopped
// cleanly, and can still come back.
func (f *RecordFacts) AwaitsReboot() bool {
	holder, _ := f.member(f.Record.Holder)
	hasAll := !holder.End.Log.IsZero() && f.Confirmed.Reached(holder.End)
	return holder.Unsent && !hasAll && holder.Stopped < failover.RebootGrace
}
