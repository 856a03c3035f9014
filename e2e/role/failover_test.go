//go:build e2e

package role

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestFailoverOnEachSurvivor: the primary dies while hostc lacks writes that hostb has. In each sync mode the command
// gives the same data on either survivor, and the other one follows without a command.
func TestFailoverOnEachSurvivor(t *testing.T) {
	testutil.Program(t, "qemu-io")
	t.Parallel()
	for _, mode := range []string{"sync", "near", "async"} {
		for _, survivor := range []string{"hostc", "hostb"} {
			t.Run(mode+" on "+survivor, func(t *testing.T) {
				if mode != "sync" || survivor != "hostc" {
					testutil.Long(t)
				}
				t.Parallel()
				x := rig.NewTrio(t)
				x.A.Adm("set-sync-mode", "r0", mode)
				taker := x.C
				if survivor == x.B.Name {
					taker = x.B
					x.A.Adm("set-traffic-limit", "log", "20", x.C.Name)
					x.B.Adm("set-traffic-limit", "log", "20", x.C.Name)
				} else {
					x.C.PauseFetch()
				}
				x.A.Adm("wait-cluster")
				x.Fill(x.A, 0, 1)
				x.A.Adm("log-rotate", "r0")
				x.Fill(x.A, 1, 2)
				if mode != "sync" { // there the FLUSH has waited for hostb
					rig.Settle(x.A, x.B)
				}
				x.A.Kill()
				r := taker.Failover("", "r0", "--max-loss=0").Failover[0]
				if r.Method != "takeover" || !r.Done || r.LostBytes != 0 || len(r.Unknown) != 1 || r.KeepsConfirmed != (mode == "sync") {
					t.Errorf("the report is %+v, want a takeover without a known loss", r)
				}
				x.B.Adm("set-traffic-limit", "log", "0", x.C.Name)
				x.Fill(taker, 2, 3) // in mode sync the other survivor has to confirm this
				delete(x.Disks, x.A)
				rig.EqualDisks(t, x.Image, taker, x.Disks)
			})
		}
	}
}

// TestFailoverWithLoss: the command states a known loss, and refuses it above a limit. The old primary returns on a
// branch of its own, where no failover is possible until it is a replica again.
func TestFailoverWithLoss(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	x := rig.NewTrio(t)
	a, b, c := x.A, x.B, x.C
	c.PauseFetch()
	x.Fill(a, 0, 1)
	rig.Settle(a, b)
	b.PauseFetch()
	kept := bytes.Clone(x.Image)
	x.Fill(a, 1, 2)
	x.Image = kept
	a.Adm("set-sync-mode", "r0", "sync", "2")
	c.Adm("wait-cluster")
	a.Kill()

	for _, limit := range []string{"0", "1ms"} {
		r := c.Failover("would-lose-data", "r0", "--max-loss="+limit).Failover[0]
		if r.Done || r.LostBytes < rig.MiB || r.LostBytes > rig.MiB+rig.MiB/8 || r.LostSeconds == nil || *r.LostSeconds <= 0 {
			t.Errorf("--max-loss=%s: the report is %+v, want a loss of 1 MiB", limit, r)
		}
	}
	said := c.Adm("failover", "r0", "--dry-run", "--yes")
	if !strings.Contains(said, "known loss: 105") || !strings.Contains(said, "unknown: what hosta has written") {
		t.Errorf("the dry run does not state the loss:\n%s", said)
	}
	if c.Res("primary") != a.Name || c.Res("todo-hostc/connect") != "0" {
		t.Errorf("refusals and the dry run have changed links: primary %s, fetch %s", c.Res("primary"), c.Res("todo-hostc/connect"))
	}
	if r := c.Failover("", "r0", "--max-loss=1h"); !strings.Contains(r.Warnings, "no FLUSH is answered") || !strings.Contains(r.Warnings, "marsadm set-sync-mode r0 async") {
		t.Errorf("no warning that mode sync,2 cannot be met: %s", r.Warnings)
	}
	c.Adm("set-sync-mode", "r0", "async")
	b.Adm("resume-fetch", "r0")
	x.Fill(c, 2, 3)

	a.Start()
	a.WaitView("get-primary", c.Name)
	a.Failover("would-lose-data", "r0")
	a.Failover("would-lose-data", "r0", "--force")
	a.Adm("invalidate", "r0", "--yes")
	a.WaitView("is-consistent", "1")
	if r := a.Failover("", "r0").Failover[0]; r.Method != "handover" || !r.Done {
		t.Errorf("the way back is %+v, want a handover", r)
	}
	rig.EqualDisks(t, x.Image, a, x.Disks)
}

// TestFailoverPastLivingPrimary: a primary that answers only through a third member is not passed over. Of two
// resources none moves while one is in use. Only --force passes over its clients.
func TestFailoverPastLivingPrimary(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	x := rig.NewTrio(t, rig.WithNetwork())
	a, b := x.A, x.B
	a.Adm("create-resource", "free", "1M")
	b.Adm("join-resource", "free", "1M")
	b.Adm("wait-resource", "free", "is-consistent")
	client := a.Client()
	unchanged := func() {
		t.Helper()
		if p, q := b.Res("primary"), b.Link("resource-free/primary"); p != a.Name || q != a.Name {
			t.Fatalf("after a refusal %s and %s are designated", p, q)
		}
	}
	if e := b.Failover("in-use", "all").Errors[0]; e.Resource != "r0" {
		t.Errorf("the refusal is about %q, want r0", e.Resource)
	}
	unchanged()

	x.Cut(a, b)
	b.WaitFor("knows that it cannot reach hosta", func() bool {
		v := b.Link("actual-hostb/msg-needed-connection-with-hosta")
		return v != "" && v != "OK"
	})
	b.Failover("in-use", "r0")
	unchanged()
	client.Close()
	x.Fill(a, 0, 1)
	if r := b.Failover("", "r0").Failover[0]; r.Method != "handover" {
		t.Errorf("the report is %+v, want a handover", r)
	}

	x.Heal()
	x.Fill(b, 1, 2)
	client = b.Client()
	if r := a.Failover("", "r0", "--force").Failover[0]; r.Method != "takeover" || r.LostBytes != 0 || len(r.Unknown) != 1 {
		t.Errorf("the report is %+v, want a takeover with all writes so far, and the clients of hostb as unknown", r)
	}
	client.Close()
	b.WaitView("is-primary", "0")
	x.Fill(a, 2, 3)
	rig.EqualDisks(t, x.Image, a, x.Disks)
}

// TestFailoverRepairsDamagedCopy: a record is damaged in the log that hostc has fetched and not replayed. The takeover
// gets it from hostb, and loses nothing.
func TestFailoverRepairsDamagedCopy(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	x := rig.NewTrio(t)
	x.C.Adm("pause-replay", "r0")
	for n := range 3 {
		x.Fill(x.A, n, byte(n+1))
	}
	rig.Settle(x.A, x.B)
	x.C.WaitView("fetch-rest", "0")
	x.A.Kill()
	log, err := os.OpenFile(filepath.Join(x.C.Root(), "resource-r0", "log-000000001-hosta"), os.O_WRONLY, 0)
	if err == nil {
		_, err = log.WriteAt([]byte("damage"), rig.MiB/2)
	}
	if err := errors.Join(err, log.Close()); err != nil {
		t.Fatal(err)
	}
	x.C.Failover("", "r0", "--max-loss=0")
	delete(x.Disks, x.A)
	rig.EqualDisks(t, x.Image, x.C, x.Disks)
}

// TestFailoverWhileMembersDie: hostc is behind a slow line, and a member dies while the command waits for logs.
func TestFailoverWhileMembersDie(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	// run starts the command on hostc, and calls then once it has printed text.
	run := func(x *rig.Trio, text string, then func(), args ...string) (output string, err error) {
		cmd := x.C.Marsadm(context.Background(), append([]string{"failover", "r0"}, args...)...)
		out, err := cmd.StdoutPipe()
		cmd.Stderr = cmd.Stdout
		if err != nil || cmd.Start() != nil {
			x.T.Fatal("cannot start marsadm", err)
		}
		for lines := bufio.NewScanner(out); lines.Scan(); {
			if output += lines.Text() + "\n"; then != nil && strings.Contains(output, text) {
				then()
				then = nil
			}
		}
		return output, cmd.Wait()
	}
	lagging := func(t *testing.T) *rig.Trio {
		t.Parallel()
		x := rig.NewTrio(t)
		x.A.Adm("set-traffic-limit", "log", "1", x.C.Name)
		x.B.Adm("set-traffic-limit", "log", "1", x.C.Name)
		x.A.Adm("wait-cluster")
		noise := x.A.RandomDisk("noise", 2*rig.MiB) // it must not be compressed on the line
		if out, err := exec.Command("nbdcopy", "--flush", noise, x.A.URI("r0")).CombinedOutput(); err != nil {
			t.Fatalf("nbdcopy: %v: %s", err, out)
		}
		copy(x.Image, rig.ReadFile(t, noise))
		rig.Settle(x.A, x.B)
		return x
	}
	for name, args := range map[string][]string{"the primary, during the handover": nil, "the primary that is passed over": {"--force"}} {
		t.Run(name, func(t *testing.T) {
			x := lagging(t)
			out, err := run(x, "r0: ", func() { x.A.Kill(); x.B.Adm("set-traffic-limit", "log", "0", x.C.Name) }, args...)
			if err != nil || !strings.Contains(out, "hostc is primary") {
				t.Fatalf("%v: %s", err, out)
			}
			delete(x.Disks, x.A)
			rig.EqualDisks(t, x.Image, x.C, x.Disks)
		})
	}
	t.Run("the member that has more", func(t *testing.T) {
		x := lagging(t)
		x.A.Kill()
		if out, err := run(x, "fetching them first", x.B.Kill); err == nil || !strings.Contains(out, "hostb has become unreachable") || x.C.Res("primary") != x.A.Name {
			t.Fatalf("%v, want a refusal that changes no role: %s", err, out)
		}
		if out := x.C.Adm("failover", "r0"); !strings.Contains(out, "on a replica that does not answer") {
			t.Errorf("the second command does not tell where the lost writes are: %s", out)
		}
	})
}

// TestForceNamesFullerMember: primary --force, which fetches nothing, names the member that has more.
func TestForceNamesFullerMember(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	x := rig.NewTrio(t)
	x.C.PauseFetch()
	x.Fill(x.A, 0, 1)
	rig.Settle(x.A, x.B)
	x.C.Adm("wait-cluster")
	x.A.Kill()
	if _, said, code := x.C.Try("primary", "--force", "r0"); code != 0 || !strings.Contains(said, "hostb has 1.0 MiB that hostc lacks") {
		t.Errorf("exit code %d, want a warning that names hostb: %s", code, said)
	}
}
