//go:build e2e

package advice

import (
	"os"
	"strings"
	"testing"

	"mars/e2e/internal/operator"
	"mars/e2e/internal/rig"
)

// TestAdvice follows the advice of `marsadm why` for stopped daemons, disabled switches, links broken by hand, wrong
// settings, emergency mode, failover and split brain.
func TestAdvice(t *testing.T) {
	c, a, b := advisedPair(t, 16*rig.MiB, "--emergency-hold", "500ms")
	repair(t, c, []trouble{
		{"own marsd killed", func() { b.Kill() }, b, []string{"daemon-stopped"}},
		{"marsd of the secondary killed", func() { b.Kill() }, a, []string{"replica-silent"}},
		{"marsd of the secondary stopped", func() { b.Stop() }, a, []string{"replica-stopped"}},
		{"marsd of the primary killed", func() { a.Kill() }, b, []string{"primary-silent"}},
		{"marsd hangs", func() { b.Freeze() }, b, []string{"daemon-silent"}},
		{"detached", func() { b.Adm("detach", "r0") }, b, []string{"detached"}},
		{"fetching paused", func() { b.PauseFetch(); rig.WriteAt(t, a, 0, 'F') }, b, []string{"fetch-paused"}},
		{"replay paused", func() { b.Adm("pause-replay", "r0"); rig.WriteAt(t, a, 0, 'R') }, b, []string{"replay-paused"}},
		{"sync paused", func() { invalidatePaused(b) }, b, []string{"sync-paused", "sync-running"}},
		{"replay paused, seen by the primary", func() { b.Adm("pause-replay", "r0"); rig.WriteAt(t, a, 0, 'P') }, a, []string{"replay-paused"}},
		{"sync paused, seen by the primary", func() { invalidatePaused(b) }, a, []string{"sync-paused"}},
		{"no primary", func() { a.Adm("secondary", "r0") }, a, []string{"no-primary"}},
		{"primary link broken by hand", func() { a.SpoilLink("resource-r0/primary", "nobody") }, a, []string{"no-such-primary"}},
		{"sync mode broken by hand", func() { a.SpoilLink("resource-r0/sync-mode", "fast") }, a, []string{"broken-link"}},
		{"size removed by hand", func() {
			b.Stop()
			a.Stop()
			a.Hand("rm resource-r0/size")
			b.Hand("rm resource-r0/size")
			a.Start()
			b.Start()
		}, a, []string{"size-missing"}},
		{"switch broken by hand", func() { b.SpoilLink("resource-r0/todo-hostb/connect", "maybe") }, b, []string{"broken-link"}},
		{"wrong address", func() { b.Adm("lowlevel-set-host-ip", "hostb", rig.LoopbackAddrs(t, 1)[0]) }, a, []string{"not-connected", "replica-silent"}},
		{"other secret", func() {
			b.Stop()
			if err := os.WriteFile(b.Secret, []byte(strings.Repeat("5", 64)+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			b.Start()
		}, b, []string{"secret-differs"}},
		{"emergency mode", func() { a.Adm("set-emergency-limit", "r0", "99"); rig.WriteAt(t, a, 0, 'E') }, a, []string{"emergency"}},
		{"failover", func() {
			a.Kill()
			b.Adm("pause-fetch", "r0")
			b.Adm("primary", "--force", "r0")
			b.Adm("resume-fetch", "r0")
			b.Adm("wait-resource", "r0", "is-device")
			operator.Finds(b, "old-primary-silent", func(p operator.Advice) bool { return p.Next == "on hosta: systemctl start marsd" })
		}, b, []string{"old-primary-silent"}},
		{"split brain", func() {
			a.Primary()
			b.PauseFetch()
			rig.WriteAt(t, a, 0, 'S')
			b.Adm("primary", "--force", "r0")
			b.Adm("resume-fetch", "r0")
			b.Adm("wait-resource", "r0", "is-device")
			rig.WriteAt(t, b, 0, 'B')
		}, a, []string{"split-brain"}},
	})
}
