package demo

import (
	"context"
	"time"
)

// failOver kills the primary gamma under the application on alpha. The failover and the rejoin need no command.
func (s *scenario) failOver(ctx context.Context) error {
	b, g := s.beta(), s.gamma()
	for _, args := range [][]string{
		{"set-voters", "alpha", "beta", "gamma"},
		{"set-sync-mode", resource, "sync"},
		{"set-auto-failover", resource, "on", "--to=beta,gamma"},
	} {
		if err := s.marsadm(ctx, g, args...); err != nil {
			return err
		}
	}
	if err := s.awaitStandby(ctx, g, b); err != nil {
		return err
	}
	s.kill(g)
	s.ui.say("No command is needed. beta waits until the lease of gamma has expired.")
	if err := s.awaitWrites(ctx, someWrites); err != nil {
		return err
	}
	_, slowest := s.app.resetStats()
	s.ui.check("%s is the new primary. The application paused for %s, and got no error", b.get(res("primary")), seconds(slowest))
	s.ui.links(b.links(res("primary"), res("actual-beta/is-primary")))

	begin := time.Now()
	if err := s.startDaemon(ctx, g); err != nil {
		return err
	}
	if err := s.awaitStandby(ctx, b, g); err != nil {
		return err
	}
	s.ui.check("gamma has rejoined by itself in %s, and is the standby of beta", seconds(time.Since(begin)))
	if err := s.app.finish(); err != nil {
		return err
	}
	s.ui.say("The application on alpha stops. Its last FLUSH has completed, and the device is closed.")
	return s.marsadm(ctx, s.alpha(), "close-device", resource)
}
