package control

import (
	"context"
	"slices"

	"mars/cluster/command/rules"
	"mars/cluster/status"
)

// silenceOf returns for how long a peer has been unreachable, if marsd has measured that.
func silenceOf(d *status.Daemon, peer string) (silence status.Silence, silent bool) {
	if d != nil && d.Measured != nil {
		silence, silent = d.Measured.Silent[peer]
	}
	return silence, silent
}

// RunningPeers returns the peers that are reachable, and those that a marsd that has just started may still hear.
func (s *Session) RunningPeers() []string {
	now := s.Status()
	return slices.DeleteFunc(rules.PeersOf(s.Tree, "", s.Node), func(peer string) bool {
		silence, _ := silenceOf(now.Daemon, peer)
		return now.Silent(peer) && !(silence.AtLeast && silence.For < firstNewsTimeout)
	})
}

// Follows reports whether marsd receives the changes of these hosts now, so that their links are seconds old at most.
func (s *Session) Follows(hosts []string) bool {
	now := s.Status()
	return s.DaemonRuns() && !slices.ContainsFunc(hosts, func(host string) bool {
		_, silent := silenceOf(now.Daemon, host)
		return silent || now.Silent(host)
	})
}

// AskRunning fetches the latest links of the running peers. One that has just failed delays it only briefly.
func (s *Session) AskRunning(ctx context.Context) {
	ctx, cancel := s.Within(ctx, returnGrace)
	defer cancel()
	if _, err := s.Ask(ctx, s.RunningPeers(), string(s.Res), ExchangeChanges); err != nil {
		s.Detail("going on with the links that are known: %v", err)
	}
}

// Unheard returns those of the hosts that marsd of this node has not heard since its start.
func (s *Session) Unheard(hosts []string) (list []string) {
	daemon := s.Status().Daemon
	for _, host := range hosts {
		if silence, _ := silenceOf(daemon, host); silence.AtLeast {
			list = append(list, host)
		}
	}
	return list
}
