package arbiter

import (
	"slices"
	"sync"
	"time"
)

// contacts tells when each other voter has last greeted this node. It is safe for concurrent use.
type contacts struct{ last sync.Map }

func (c *contacts) note(node string) { c.last.Store(node, time.Now()) }

// silence returns the time since the last greeting of a voter. That of a new voter begins with the first call.
func (c *contacts) silence(node string) time.Duration {
	last, _ := c.last.LoadOrStore(node, time.Now())
	return time.Since(last.(time.Time))
}

// MajoritySilence returns the time since this node has heard enough other voters for a majority without it. Voters greet
// about once a second.
func (a *Arbiter) MajoritySilence() time.Duration {
	voters := a.voters().Nodes
	var silences []time.Duration
	for _, node := range voters {
		if node != a.cfg.Node {
			silences = append(silences, a.contacts.silence(node))
		}
	}
	majority := len(voters)/2 + 1
	if len(silences) < majority { // set-voters names no such group
		return 0
	}
	slices.Sort(silences)
	return silences[majority-1]
}
