package fetch

import (
	"slices"
	"time"

	"mars/cluster/daemon/replica"
	"mars/logfile"
)

// sources remembers how well the peers have worked as sources of logs.
type sources struct {
	retryMin, retryMax time.Duration
	wake               func()
	peers              map[string]*source
	sent               map[logfile.Name][]supply
}

type source struct {
	backoff      *replica.Backoff // nil after a success
	suspectUntil time.Time        // asked last until then
}

// supply records that a peer has sent a log from an offset on.
type supply struct {
	peer string
	from int64
}

// DistrustTries is for how many attempts a source is asked last after it sent damaged data, fell behind or did not
// answer.
const DistrustTries = 12

// Limits of memory: number of logs, and of supplies for each.
const (
	maxSupplied = 200
	maxSupplies = 16
)

func newSources(retryMin, retryMax time.Duration, wake func()) *sources {
	return &sources{retryMin, retryMax, wake, make(map[string]*source), make(map[logfile.Name][]supply)}
}

func (s *sources) of(peer string) *source {
	if s.peers[peer] == nil {
		s.peers[peer] = &source{}
	}
	return s.peers[peer]
}

// succeeded clears the failures of a peer.
func (s *sources) succeeded(peer string) { s.of(peer).backoff = nil }

// fail excludes a peer for a growing pause, and for the longest one if it does not have the log.
func (s *sources) fail(peer, why string, lacksLog bool) {
	p := s.of(peer)
	if p.backoff == nil {
		p.backoff = &replica.Backoff{Min: s.retryMin, Max: s.retryMax}
	}
	if lacksLog {
		p.backoff.Pause = p.backoff.Max
	}
	p.backoff.Fail(why, s.wake)
}

// distrust moves a peer to the end of the list of sources for DistrustTries attempts. try is the duration of one
// attempt.
func (s *sources) distrust(peer string, try time.Duration) {
	pause := DistrustTries * max(try, s.retryMax)
	s.of(peer).suspectUntil = time.Now().Add(pause)
	time.AfterFunc(pause, s.wake)
}

// state returns the excluded peers, and those that are asked last. A peer that was unreachable and is back is not
// excluded.
func (s *sources) state(back func(peer string, since time.Time) bool) (avoid, distrust map[string]bool) {
	avoid, distrust = make(map[string]bool), make(map[string]bool)
	for name, p := range s.peers {
		if p.backoff != nil && p.backoff.Reason() != "" && !back(name, p.backoff.At) {
			avoid[name] = true
		}
		if time.Now().Before(p.suspectUntil) {
			distrust[name] = true
		}
	}
	return avoid, distrust
}

// recordSupply records that a peer has sent a part of a log.
func (s *sources) recordSupply(log logfile.Name, peer string, from, to int64) {
	if to <= from {
		return
	}
	list := slices.DeleteFunc(s.sent[log], func(s supply) bool { return s.from >= from })
	if n := len(list); n == 0 || list[n-1].peer != peer {
		list = append(list, supply{peer, from})
	}
	if len(list) > maxSupplies {
		list = list[1:]
	}
	s.sent[log] = list
	if len(s.sent) > maxSupplied {
		oldest := log
		for l := range s.sent {
			if l.Seq < oldest.Seq {
				oldest = l
			}
		}
		delete(s.sent, oldest)
	}
}

// blame distrusts the peer that has sent a damaged place: its own copy may be damaged.
func (s *sources) blame(log logfile.Name, at int64) {
	for _, sent := range slices.Backward(s.sent[log]) {
		if sent.from <= at {
			s.distrust(sent.peer, 0)
			return
		}
	}
}
