package agent

import (
	"time"

	"mars/cluster/internal/command/rules/poolrules"
	"mars/symlinktree"
)

// standstills measures for how long copies have made no progress. It forgets a copy that a round does not ask about.
type standstills struct{ last, now map[copyKey]standstill }

type copyKey struct {
	res  symlinktree.Resource
	host string
}

type standstill struct {
	progress string
	since    time.Time
}

func (s *standstills) beginRound() { s.last, s.now = s.now, make(map[copyKey]standstill) }

func (s *standstills) of(r symlinktree.Resource) poolrules.Unchanged {
	return func(host, progress string) time.Duration {
		key := copyKey{r, host}
		x, known := s.last[key]
		if !known || x.progress != progress {
			x = standstill{progress, time.Now()}
		}
		s.now[key] = x
		return time.Since(x.since)
	}
}
