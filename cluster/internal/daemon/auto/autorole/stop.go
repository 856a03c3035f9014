package autorole

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"time"

	"mars/cluster/internal/daemon/auto/beacon"
	"mars/internal/sys/wait"
)

// AnnounceRestart asks the standbys to wait for the next marsd, and returns when they know that or are silent. If the machine
// shuts down, they are not asked.
func (s *Service) AnnounceRestart() {
	if len(s.uninformed(s.now().Add(time.Hour))) == 0 || shutsDown() {
		return
	}
	s.mu.Lock()
	s.restarts = true
	since := s.now()
	s.mu.Unlock()
	for list := s.uninformed(since); len(list) > 0; list = s.uninformed(since) {
		for _, p := range list {
			wait.TrySend(p.hurry)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// uninformed returns the connected peers that have answered no beacon from after a time.
func (s *Service) uninformed(since time.Time) (list []*peer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.group.peers {
		if !p.answered.After(since) && s.now().Sub(p.answered) < beacon.Silence {
			list = append(list, p)
		}
	}
	return list
}

// shutsDown reports whether systemd, which has started marsd, stops the machine.
func shutsDown() bool {
	if os.Getenv("SYSTEMD_EXEC_PID") == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	state, _ := exec.CommandContext(ctx, "systemctl", "is-system-running").Output() // it fails in each state but one
	return strings.TrimSpace(string(state)) == "stopping"
}
