package sim

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"mars/cluster/model/remote"
	"mars/device/kernel"
	"mars/internal/testkit/testutil"
)

// This file draws guests that migrate and users that no count shows, and checks which of them has the right to write.

// handoverMutants has the scenario and the rule that notice each mistake of mutants.Product about handovers.
var handoverMutants = map[string]struct{ scenario, rule string }{
	"wrong-copy-serves":       {"opening-wrong-copy", "P23"},
	"openers-not-asked":       {"opening-without-line", "must"},
	"count-proves-unused":     {"opening-hidden-user", "writer"},
	"guest-takes-right":       {"opening-idle-guest", "writer"},
	"idle-guest-stays":        {"opening-idle-guest", "migration"},
	"migration-outlasts-boot": {"opening-target-reboots", "migration"},
}

// hideUser takes the user of a node out of the count, as umount -l does.
func (m *model) hideUser(n *node) {
	if u := m.user(n); u != nil && m.running() == 0 {
		u.d.hidden.Store(true)
		m.pass(2 * time.Second)
	}
}

// Claim meets a hidden user, which counts from then on.
func (d *modelDevice) Claim(context.Context) error {
	if d.hidden.Swap(false) && d.users.Load() > 0 {
		return kernel.ErrInUse
	}
	return nil
}

// awaitsSource reports whether a node is the target of a migration, and has not had the right to write.
func (n *node) awaitsSource() bool {
	t := n.snapshot()
	if t == nil {
		return false
	}
	o, _ := remote.AttachmentOn(t, res, n.name)
	return o.Migrate && !o.State.Writes && !o.State.Superseded && !o.State.Stale
}

// checkMigrations: in a healthy cluster a migration ends with its source, and with the boot of its target.
func (m *model) checkMigrations() {
	for _, n := range m.w.nodes {
		x := &m.machines[n].exposure
		stuck := func() bool {
			sourceRuns := slices.ContainsFunc(m.activeUsers(), func(u *user) bool { return u.d.n != n })
			ended := x.order.ID == x.rebootedIn || (x.order.Owner != "" && !sourceRuns && !x.rival)
			return ended && n.awaitsSource() && !m.anyFault() && !m.machines[n].removed && m.running() == 0 && m.unhealthy() == "" &&
				(len(m.members()) > 1 || !m.flushWaits(m.primary()))
		}
		if stuck() && !m.await(answerTime, func() bool { return !stuck() }) {
			m.w.violation("migration", "the migration to %s does not end: %q", n.name, m.stage())
		}
	}
}

// handOverToRot tries a live handover to a copy that verify has found wrong. The role has to stay.
func (m *model) handOverToRot(n *node, block int64) {
	p := m.primary()
	if m.corruption != nil || n == p {
		return
	}
	m.corrupt(n, block)
	if m.corruption == nil {
		return
	}
	if c := m.run(n, 0, "primary", string(res), "--live"); m.device(n) != nil {
		m.w.violation("P23", "%q gives running users a copy that is known to be wrong", c)
	}
	m.repair()
}

// guest draws the migration of a guest, which need not write, or a step that disturbs the right to write.
func (d drawer) guest() string {
	source := d.nodeWith(func(n *node) bool { return d.user(n) != nil })
	target := d.nodeWith(func(n *node) bool { return !n.isDisklessClient() && d.user(n) == nil })
	switch x := d.rng.IntN(8); {
	case source == "" && x == 0:
		return fmt.Sprint("live-to-rot ", d.secondary(), " ", d.rng.IntN(16))
	case source == "" || target == "":
		return "load " + d.involved()
	case x == 0:
		return target + ": open-device r --read-only\nuse " + target
	case x < 3:
		return "hide-user " + source + "\n" + d.pick(drawOpen(d), drawClose(d), d.secondary()+": primary r --live")
	}
	return d.interrupt(target+": open-device r --migrate --owner guest", 5) + d.pick("\nuse ", "\nuse ", "\nload ") + target +
		d.pick("", "\npower-cut "+target, "\nrelease "+source, "\nrelease "+source+"\nrestart "+source)
}

// TestRoleReturns: if an opener loses its line to the next primary in any stage of a handover, its user continues.
func TestRoleReturns(t *testing.T) {
	testutil.Long(t)
	for stage := 2; stage <= liveStages; stage += 2 {
		t.Run(fmt.Sprint(stage), func(t *testing.T) {
			once(t)
			t.Parallel()
			s, log := &scenario{seed: 1, nodes: 3, members: 2, steps: []string{"must c: open-device r", "load c",
				fmt.Sprintf("break-at %d cut c b: primary r --live", stage), "sleep 30s", "expect c writes"}}, &record{}
			if r := s.play(t, options{log: log}); len(r.found) > 0 {
				t.Errorf("%v%.1200v\nwhat happened: %s", s, r.found[0], log.save(fmt.Sprint("role-returns-", stage)))
			}
		})
	}
}
