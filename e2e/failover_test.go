package e2e

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// trio is hosta, the primary of r0, with the replicas hostb and hostc.
type trio struct {
	*Cluster
	a, b, c *Node
	image   []byte // what the device has to contain
	disks   map[*Node]string
}

func newTrio(t *testing.T, opts ...Option) *trio {
	x := &trio{Cluster: NewCluster(t, 3, opts...)}
	x.a, x.b, x.c = x.Nodes[0], x.Nodes[1], x.Nodes[2]
	x.image, x.disks = replicate(x.a, x.b, 4*mib)
	x.disks[x.c] = x.c.Disk("disk", 4*mib)
	x.c.JoinResource(x.disks[x.c])
	return x
}

// fill lets qemu write and flush MiB number n of the device of a node.
func (x *trio) fill(on *Node, n int, pattern byte) {
	x.t.Helper()
	cmd := exec.Command("qemu-io", "-f", "raw", "-c", fmt.Sprintf("write -P %d %dM 1M", pattern, n), "-c", "flush", on.URI("r0"))
	if out, err := cmd.CombinedOutput(); err != nil {
		x.t.Fatalf("qemu-io: %v: %s", err, out)
	}
	copy(x.image[n*mib:], bytes.Repeat([]byte{pattern}, mib))
}

// failoverResult is the output of failover --json.
type failoverResult struct {
	Errors   []struct{ Code, Resource, Message, Hint string }
	Messages []string
	Failover []struct {
		Method         string
		Done           bool
		LostBytes      int64    `json:"lost_bytes"`
		LostSeconds    *float64 `json:"lost_seconds"`
		Unknown        []string
		KeepsConfirmed bool `json:"keeps_confirmed"`
	}
	warnings string
}

// failover runs the command, which must succeed, or be refused with the given code.
func (n *Node) failover(code string, args ...string) (r failoverResult) {
	n.t.Helper()
	out, errs, exit := n.Try(append([]string{"failover", "--json"}, args...)...)
	err := json.Unmarshal([]byte(out), &r)
	if err != nil || code == "" && (exit != 0 || len(r.Errors) > 0) || code != "" && (exit != 1 || len(r.Errors) != 1 || r.Errors[0].Code != code) {
		n.t.Fatalf("failover %q on %s: exit code %d, want the refusal %q (%v):\n%s%s", args, n.Name, exit, code, err, out, errs)
	}
	r.warnings = errs
	return r
}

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
				x := newTrio(t)
				x.a.Adm("set-sync-mode", "r0", mode)
				taker := x.c
				if survivor == x.b.Name {
					taker = x.b
					x.a.Adm("set-traffic-limit", "log", "20", x.c.Name)
					x.b.Adm("set-traffic-limit", "log", "20", x.c.Name)
				} else {
					x.c.Adm("pause-fetch", "r0")
				}
				x.a.Adm("wait-cluster")
				x.fill(x.a, 0, 1)
				x.a.Adm("log-rotate", "r0")
				x.fill(x.a, 1, 2)
				if mode != "sync" { // there the FLUSH has waited for hostb
					Settle(x.a, x.b)
				}
				x.a.Kill()
				r := taker.failover("", "r0", "--max-loss=0").Failover[0]
				if r.Method != "takeover" || !r.Done || r.LostBytes != 0 || len(r.Unknown) != 1 || r.KeepsConfirmed != (mode == "sync") {
					t.Errorf("the report is %+v, want a takeover without a known loss", r)
				}
				x.b.Adm("set-traffic-limit", "log", "0", x.c.Name)
				x.fill(taker, 2, 3) // in mode sync the other survivor has to confirm this
				delete(x.disks, x.a)
				equalDisks(t, x.image, taker, x.disks)
			})
		}
	}
}

// TestFailoverWithLoss: the command states a known loss, and refuses it above a limit. The old primary returns on a
// branch of its own, where no failover is possible until it is a replica again.
func TestFailoverWithLoss(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	x := newTrio(t)
	a, b, c := x.a, x.b, x.c
	c.Adm("pause-fetch", "r0")
	c.Adm("wait-resource", "r0", "is-fetch-off")
	x.fill(a, 0, 1)
	Settle(a, b)
	b.Adm("pause-fetch", "r0")
	b.Adm("wait-resource", "r0", "is-fetch-off")
	kept := bytes.Clone(x.image)
	x.fill(a, 1, 2)
	x.image = kept
	a.Adm("set-sync-mode", "r0", "sync", "2")
	c.Adm("wait-cluster")
	a.Kill()

	for _, limit := range []string{"0", "1ms"} {
		r := c.failover("would-lose-data", "r0", "--max-loss="+limit).Failover[0]
		if r.Done || r.LostBytes < mib || r.LostBytes > mib+mib/8 || r.LostSeconds == nil || *r.LostSeconds <= 0 {
			t.Errorf("--max-loss=%s: the report is %+v, want a loss of 1 MiB", limit, r)
		}
	}
	said := c.Adm("failover", "r0", "--dry-run")
	if !strings.Contains(said, "known loss: 105") || !strings.Contains(said, "unknown: what hosta has written") {
		t.Errorf("the dry run does not state the loss:\n%s", said)
	}
	if c.Res("primary") != a.Name || c.Res("todo-hostc/connect") != "0" {
		t.Errorf("refusals and the dry run have changed links: primary %s, fetch %s", c.Res("primary"), c.Res("todo-hostc/connect"))
	}
	if r := c.failover("", "r0", "--max-loss=1h"); !strings.Contains(r.warnings, "no FLUSH is answered") || !strings.Contains(r.warnings, "marsadm set-sync-mode r0 async") {
		t.Errorf("no warning that mode sync,2 cannot be met: %s", r.warnings)
	}
	c.Adm("set-sync-mode", "r0", "async")
	b.Adm("resume-fetch", "r0")
	x.fill(c, 2, 3)

	a.Start()
	a.WaitView("get-primary", c.Name)
	a.failover("would-lose-data", "r0")
	a.failover("would-lose-data", "r0", "--force")
	a.Adm("invalidate", "r0")
	a.WaitView("is-consistent", "1")
	if r := a.failover("", "r0").Failover[0]; r.Method != "handover" || !r.Done {
		t.Errorf("the way back is %+v, want a handover", r)
	}
	equalDisks(t, x.image, a, x.disks)
}

// TestFailoverPastLivingPrimary: a primary that answers only through a third member is not passed over. Of two
// resources none moves while one is in use. Only --force passes over its clients.
func TestFailoverPastLivingPrimary(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	x := newTrio(t, WithNetwork())
	a, b := x.a, x.b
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
	if e := b.failover("in-use", "all").Errors[0]; e.Resource != "r0" {
		t.Errorf("the refusal is about %q, want r0", e.Resource)
	}
	unchanged()

	x.Cut(a, b)
	b.WaitFor("knows that it cannot reach hosta", func() bool {
		v := b.Link("actual-hostb/msg-needed-connection-with-hosta")
		return v != "" && v != "OK"
	})
	b.failover("in-use", "r0")
	unchanged()
	client.Close()
	x.fill(a, 0, 1)
	if r := b.failover("", "r0").Failover[0]; r.Method != "handover" {
		t.Errorf("the report is %+v, want a handover", r)
	}

	x.Heal()
	x.fill(b, 1, 2)
	client = b.Client()
	if r := a.failover("", "r0", "--force").Failover[0]; r.Method != "takeover" || r.LostBytes != 0 || len(r.Unknown) != 1 {
		t.Errorf("the report is %+v, want a takeover with all writes so far, and the clients of hostb as unknown", r)
	}
	client.Close()
	b.WaitView("is-primary", "0")
	x.fill(a, 2, 3)
	equalDisks(t, x.image, a, x.disks)
}

// TestFailoverRepairsDamagedCopy: a record is damaged in the log that hostc has fetched and not replayed. The takeover
// gets it from hostb, and loses nothing.
func TestFailoverRepairsDamagedCopy(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	x := newTrio(t)
	x.c.Adm("pause-replay", "r0")
	for n := range 3 {
		x.fill(x.a, n, byte(n+1))
	}
	Settle(x.a, x.b)
	x.c.WaitView("fetch-rest", "0")
	x.a.Kill()
	log, err := os.OpenFile(filepath.Join(x.c.Root(), "resource-r0", "log-000000001-hosta"), os.O_WRONLY, 0)
	if err == nil {
		_, err = log.WriteAt([]byte("damage"), mib/2)
	}
	if err := errors.Join(err, log.Close()); err != nil {
		t.Fatal(err)
	}
	x.c.failover("", "r0", "--max-loss=0")
	delete(x.disks, x.a)
	equalDisks(t, x.image, x.c, x.disks)
}

// TestFailoverWhileMembersDie: hostc is behind a slow line, and a member dies while the command waits for logs.
func TestFailoverWhileMembersDie(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	// run starts the command on hostc, and calls then once it has printed text.
	run := func(x *trio, text string, then func(), args ...string) (output string, err error) {
		cmd := x.c.Marsadm(context.Background(), append([]string{"failover", "r0"}, args...)...)
		out, err := cmd.StdoutPipe()
		if cmd.Stderr = cmd.Stdout; err != nil || cmd.Start() != nil {
			x.t.Fatal("cannot start marsadm", err)
		}
		for lines := bufio.NewScanner(out); lines.Scan(); {
			if output += lines.Text() + "\n"; then != nil && strings.Contains(output, text) {
				then()
				then = nil
			}
		}
		return output, cmd.Wait()
	}
	lagging := func(t *testing.T) *trio {
		t.Parallel()
		x := newTrio(t)
		x.a.Adm("set-traffic-limit", "log", "1", x.c.Name)
		x.b.Adm("set-traffic-limit", "log", "1", x.c.Name)
		x.a.Adm("wait-cluster")
		noise := x.a.RandomDisk("noise", 2*mib) // it must not be compressed on the line
		if out, err := exec.Command("nbdcopy", "--flush", noise, x.a.URI("r0")).CombinedOutput(); err != nil {
			t.Fatalf("nbdcopy: %v: %s", err, out)
		}
		copy(x.image, readFile(t, noise))
		Settle(x.a, x.b)
		return x
	}
	for name, args := range map[string][]string{"the primary, during the handover": nil, "the primary that is passed over": {"--force"}} {
		t.Run(name, func(t *testing.T) {
			x := lagging(t)
			out, err := run(x, "r0: ", func() { x.a.Kill(); x.b.Adm("set-traffic-limit", "log", "0", x.c.Name) }, args...)
			if err != nil || !strings.Contains(out, "hostc is primary") {
				t.Fatalf("%v: %s", err, out)
			}
			delete(x.disks, x.a)
			equalDisks(t, x.image, x.c, x.disks)
		})
	}
	t.Run("the member that has more", func(t *testing.T) {
		x := lagging(t)
		x.a.Kill()
		if out, err := run(x, "fetching them first", x.b.Kill); err == nil || !strings.Contains(out, "hostb has become silent") || x.c.Res("primary") != x.a.Name {
			t.Fatalf("%v, want a refusal that changes no role: %s", err, out)
		}
		if out := x.c.Adm("failover", "r0"); !strings.Contains(out, "on a replica that does not answer") {
			t.Errorf("the second command does not tell where the lost writes are: %s", out)
		}
	})
}

// TestForceNamesFullerMember: primary --force, which fetches nothing, names the member that has more.
func TestForceNamesFullerMember(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	x := newTrio(t)
	x.c.Adm("pause-fetch", "r0")
	x.c.Adm("wait-resource", "r0", "is-fetch-off")
	x.fill(x.a, 0, 1)
	Settle(x.a, x.b)
	x.c.Adm("wait-cluster")
	x.a.Kill()
	if _, said, code := x.c.Try("primary", "--force", "r0"); code != 0 || !strings.Contains(said, "hostb has 1.0 MiB that hostc lacks") {
		t.Errorf("exit code %d, want a warning that names hostb: %s", code, said)
	}
}
