package controller

import (
	"time"

	"mars/cluster/command/rules"
	"mars/symlinktree"
)

// standstills measures for how long copies have made no progress. It forgets a copy that a round does not ask about.
type standstills struct{ last, now map[copyKey]poolStandstill }

type copyKey struct {
	res  symlinktree.Resource
	host string
}

type poolStandstill struct {
	progress string
	since    time.Time
}

func (s *standstills) beginRound() { s.last, s.now = s.now, make(map[copyKey]poolStandstill) }

func (s *standstills) of(r symlinktree.Resource) rules.UnchangedRequest {
	return func(host, progress string) time.Duration {
		key := copyKey{r, host}
		x, known := s.last[key]
		if !known || x.progress != progress {
			x = poolStandstill{progress, time.Now()}
		}
		s.now[key] = x
		return time.Since(x.since)
	}
}
