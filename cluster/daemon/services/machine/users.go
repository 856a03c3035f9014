package machine

import (
	"context"
	"fmt"
	"slices"
	"time"

	"mars/cluster/daemon/services"
	"mars/cluster/model/service"
	"mars/cluster/plan"
	"mars/internal/sys/wait"
)

// This file finds the users of the mounts that do not belong to the service. It does so before a planned stop, because
// afterwards the application would be down, and could neither move nor start again.

// demotionGrace is how long another user delays the stop after a demotion. A command that waits for the stop takes the
// demotion back in that time. One that does not wait has asked for a stop in any case.
const demotionGrace = 15 * time.Second

// lookBeforeStop adds to a state what would make a planned stop of the running application fail.
func (m *machine) lookBeforeStop(ctx context.Context, t services.Target, v view, s *plan.ServiceState) {
	if !t.Demoted {
		m.demotedAt = time.Time{}
	} else if m.demotedAt.IsZero() {
		m.demotedAt = time.Now()
	}
	restarts := (s.SpecNeedsStop || t.Outgrown) && len(s.Obstacles) == 0 && len(t.Wish.Units) > 0
	switch {
	case !s.AllUp || !s.Mounted:
	case t.Demoted && time.Since(m.demotedAt) < demotionGrace:
		s.StopObstacle = m.lastingUser(ctx, v)
	case !t.Demoted && restarts:
		if user := m.lastingUser(ctx, v); user != "" {
			s.Obstacles = missing("the changed settings need a restart, but %s", user)
		}
	}
}

// lastingUser is like foreignUser, but gives a short command as much time to end as an unmount would. If it cannot tell
// which users end with the service, the stop has to show them.
func (m *machine) lastingUser(ctx context.Context, v view) string {
	own, err := m.ownUsers(ctx, v)
	if err != nil || own.hasLocalStop {
		return ""
	}
	for try := 1; ; try++ {
		user := m.foreignUser(ctx, v, own)
		if user == "" || try == unmountTries || wait.Sleep(ctx, unmountPause) != nil {
			return user
		}
	}
}

// foreignUser describes a process or a mount that would keep a volume in use after the units have stopped; "" if there
// is none.
func (m *machine) foreignUser(ctx context.Context, v view, own ownUsers) string {
	for _, vol := range v.start.Mounts {
		top := v.mounts.at(vol.Path)
		for _, p := range v.mounts.users(ctx, top) {
			if !m.isOwnProcess(ctx, p, own) {
				return fmt.Sprintf("%s uses %s", p, vol.Path)
			}
		}
		for _, other := range v.mounts.sharing(top) {
			if other.Point != vol.Path && !m.isOwnMount(ctx, other, own) {
				return fmt.Sprintf("%s is also mounted on %s", vol.Path, other.Point)
			}
		}
	}
	return ""
}

// evict kills the users of a volume, and removes its further mounts, so that nothing keeps its device open.
func (m *machine) evict(ctx context.Context, vol service.Volume) {
	table, _ := m.readMounts() // the unmount reports that error
	top := table.at(vol.Path)
	if !top.exists() {
		return
	}
	for _, user := range table.users(ctx, top) {
		user.kill()
	}
	for _, other := range slices.Backward(table.sharing(top)) {
		if other.Point != vol.Path && table.at(other.Point) == other {
			_, _ = runOnVolume(ctx, "umount", "--lazy", "--no-canonicalize", "--", other.Point) // status shows an open device
		}
	}
}
