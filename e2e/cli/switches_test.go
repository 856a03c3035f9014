//go:build e2e

package cli

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// combination is a resource with its switches and its role on the node under test.
type combination struct {
	res                         string
	role                        string // primary, secondary, none
	attach, fetch, replay, sync bool
	disk                        string // on the node under test
}

// planned lists the combinations of the switches attach, fetch, replay and sync for the short form.
var planned = map[string][]string{
	"secondary": {"1111", "1011", "1101", "1110", "1000", "0111", "0010"},
	"primary":   {"1111", "1000", "1010", "0111"},
	"none":      {"1111", "1010", "0101"},
}

// combinations returns the planned combinations, or all 48.
func combinations(all bool) []*combination {
	var list []*combination
	for _, role := range []string{"secondary", "primary", "none"} {
		bits := planned[role]
		if all {
			bits = nil
			for n := 15; n >= 0; n-- {
				bits = append(bits, fmt.Sprintf("%04b", n))
			}
		}
		for _, b := range bits {
			list = append(list, &combination{res: fmt.Sprintf("r%d", len(list)), role: role,
				attach: b[0] == '1', fetch: b[1] == '1', replay: b[2] == '1', sync: b[3] == '1'})
		}
	}
	return list
}

// macros returns the values of macros for every resource on n, by resource.
func macros(n *rig.Node, names ...string) map[string]string {
	n.T.Helper()
	text := "= %{res}"
	for _, m := range names {
		text += " %" + m + "{}"
	}
	state := map[string]string{}
	for line := range strings.Lines(n.Adm("view", "all", "--macro="+text+`\n`)) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == "=" {
			state[f[1]] = strings.Join(f[2:], " ")
		}
	}
	return state
}

// orders returns the switches and the designated primary of every resource.
func orders(n *rig.Node) map[string]string {
	n.T.Helper()
	return macros(n, "todo-attach", "todo-fetch", "todo-replay", "todo-sync", "get-primary")
}

func digit(on bool) string {
	if on {
		return "1"
	}
	return "0"
}

// states returns the expected states attach, fetch, replay, sync and primary. peer tells whether the peer runs.
func (c *combination) states(peer bool) string {
	secondary := c.role == "secondary"
	return strings.Join([]string{digit(c.attach), digit(c.attach && c.fetch && secondary && peer),
		digit(c.attach && c.replay && c.role != "primary"), "0", digit(c.attach && c.role == "primary")}, " ")
}

// actual returns the same states from the links.
func (c *combination) actual(n *rig.Node) string {
	var f []string
	for _, name := range []string{"is-attached", "is-copying", "is-replaying", "is-syncing", "is-primary"} {
		v := n.Link("resource-" + c.res + "/actual-" + n.Name + "/" + name)
		if name == "is-copying" && c.role == "none" {
			v = "0" // without a primary either value is right
		}
		f = append(f, v)
	}
	return strings.Join(f, " ")
}

// TestSwitchesSurvive: after every kind of restart all switches are unchanged, and the states follow them.
func TestSwitchesSurvive(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	list := combinations(testutil.SoakTime(t) > 0)
	makeCombinations(a, b, list)
	before := orders(b)
	for _, k := range list {
		primary := map[string]string{"primary": b.Name, "secondary": a.Name, "none": ""}[k.role]
		want := strings.TrimSpace(strings.Join([]string{digit(k.attach), digit(k.fetch), digit(k.replay), digit(k.sync), primary}, " "))
		if got := strings.TrimSpace(strings.ReplaceAll(before[k.res], "(none)", "")); got != want {
			t.Fatalf("%s (%s): switches and primary are %q, want %q", k.res, k.role, got, want)
		}
	}
	same := func(what string, peer bool) {
		t.Helper()
		b.WaitFor(what+": all states follow their switches", func() bool {
			for _, k := range list {
				if k.actual(b) != k.states(peer) {
					return false
				}
			}
			return true
		})
		// A fetch pauses for a moment when a primary that has just started begins its next log.
		b.WaitFor(what+": the views show these states", func() bool {
			shown := macros(b, "is-attach", "is-fetch", "is-replay", "is-sync", "is-primary")
			return !slices.ContainsFunc(list, func(k *combination) bool { return k.role != "none" && shown[k.res] != k.states(peer) })
		})
		if diff := rig.ChangedLinks(before, orders(b)); len(diff) > 0 {
			t.Errorf("%s: switches or primaries have changed: %v", what, diff)
		}
		for _, k := range list {
			// The socket appears a moment after the role.
			b.WaitFor(what+": "+k.res+" has a socket exactly if it is an attached primary", func() bool {
				_, err := os.Stat(b.Socket(k.res))
				return (err == nil) == (k.attach && k.role == "primary")
			})
		}
	}
	same("before", true)
	rig.Repeat(t, 1, func(int) {
		b.Stop()
		b.Start()
		same("clean restart", true)
		b.Kill()
		b.Start()
		same("kill", true)
		a.Stop()
		b.Kill()
		began := time.Now()
		b.Start()
		same("kill, alone afterwards", false)
		// A primary needs no quorum. It serves after a short wait for its peer, which might know a newer primary.
		took := time.Since(began).Round(time.Millisecond)
		if took > testutil.Extended(30*time.Second) {
			t.Errorf("a node that starts without its peer needed %v to reach its states, want 30 s at most", took)
		}
		t.Logf("started without its peer: all states reached after %v", took)
		b.Stop()
		a.StartNoWait()
		b.StartNoWait()
		same("both start at once", true)
	})

	// Negative control: the comparison finds a changed switch.
	b.Stop()
	b.Adm("pause-replay", "r0")
	if diff := rig.ChangedLinks(before, orders(b)); len(diff) != 1 || !strings.HasPrefix(diff[0], "r0:") {
		t.Errorf("after one changed switch the comparison returns %q", diff)
	}
	b.Adm("resume-replay", "r0")
	missingDisks(b, list)
	same("disks are back", true)
	downAndDetach(b)
	detachedIsClosed(b, list[0].disk)
}

// makeCombinations creates the resources and sets the switches on b.
func makeCombinations(a, b *rig.Node, list []*combination) {
	t := a.T
	t.Helper()
	var wg sync.WaitGroup
	substream := make(chan *combination)
	for range 4 {
		wg.Go(func() {
			for k := range substream {
				k.disk = b.Disk("disk-"+k.res, rig.MiB)
				first, second := a, b
				diskA := a.Disk("disk-"+k.res, rig.MiB)
				disks := map[*rig.Node]string{a: diskA, b: k.disk}
				if k.role == "primary" {
					first, second = b, a
				}
				for i, args := range [][]string{{"create-resource", k.res, disks[first]}, {"join-resource", k.res, disks[second]}} {
					n := []*rig.Node{first, second}[i]
					if _, errs, code := n.Try(args...); code != 0 {
						t.Errorf("%v on %s: exit code %d: %s", args, n.Name, code, errs)
					}
				}
			}
		})
	}
	for _, k := range list {
		substream <- k
	}
	close(substream)
	wg.Wait()
	if t.Failed() {
		t.FailNow()
	}
	for _, n := range []*rig.Node{a, b} {
		n.WaitFor("all resources are consistent", func() bool {
			state := macros(n, "is-consistent")
			for _, k := range list {
				if state[k.res] != "1" {
					return false
				}
			}
			return true
		})
	}
	turn := func(n *rig.Node, verb string, which func(*combination) bool) {
		var names []string
		for _, k := range list {
			if which(k) {
				names = append(names, k.res)
			}
		}
		n.Adm(verb, strings.Join(names, ","), "--parallel=4")
	}
	turn(a, "secondary", func(k *combination) bool { return k.role == "none" })
	turn(b, "pause-sync", func(k *combination) bool { return !k.sync })
	turn(b, "pause-replay", func(k *combination) bool { return !k.replay })
	turn(b, "disconnect", func(k *combination) bool { return !k.fetch })
	turn(b, "detach", func(k *combination) bool { return !k.attach })
}

// missingDisks starts b while the disks of its attached resources are missing. marsd reports that and creates nothing.
// It attaches the disks when they are back.
func missingDisks(b *rig.Node, list []*combination) {
	t := b.T
	t.Helper()
	var gone []*combination
	for _, k := range list {
		if k.attach && k.replay && k.fetch && k.sync {
			gone = append(gone, k)
			if err := os.Rename(k.disk, k.disk+".away"); err != nil {
				t.Fatal(err)
			}
		}
	}
	b.Start()
	for _, k := range gone {
		b.WaitFor("reports that the disk of "+k.res+" is missing", func() bool {
			said := ""
			for _, key := range []string{"err-attach", "err-transition", "err-disk"} {
				said += b.Link("resource-" + k.res + "/actual-" + b.Name + "/msg-" + key)
			}
			return strings.Contains(said, k.disk)
		})
		if got := b.View("diskstate", k.res); got != "NotPresent" {
			t.Errorf("%s (%s): diskstate is %q without its disk, want NotPresent", k.res, k.role, got)
		}
		if got := b.View("is-attach", k.res) + b.View("is-primary", k.res); got != "00" {
			t.Errorf("%s (%s): is-attach and is-primary are %s without its disk, want 00", k.res, k.role, got)
		}
		if out, errs, code := b.Try("attach", k.res, "--timeout=1"); code == 0 || !strings.Contains(errs, k.disk) {
			t.Errorf("attach %s: exit code %d, want an error that names %s: %s%s", k.res, code, k.disk, out, errs)
		}
		if _, err := os.Lstat(k.disk); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s must not exist: %v", k.disk, err)
		}
	}
	for _, k := range gone {
		if err := os.Rename(k.disk+".away", k.disk); err != nil {
			t.Fatal(err)
		}
	}
}

// downAndDetach checks that detach keeps the other switches, while down clears all.
func downAndDetach(b *rig.Node) {
	t := b.T
	t.Helper()
	for _, step := range []struct{ verb, want string }{
		{"pause-replay", "1 1 0 1"}, {"detach", "0 1 0 1"}, {"attach", "1 1 0 1"},
		{"down", "0 0 0 0"}, {"attach", "1 0 0 0"}, {"detach", "0 0 0 0"}, {"up", "1 1 1 1"},
	} {
		b.Adm(step.verb, "r0")
		if got := macros(b, "todo-attach", "todo-fetch", "todo-replay", "todo-sync")["r0"]; got != step.want {
			t.Errorf("after %s: switches are %s, want %s", step.verb, got, step.want)
		}
		if got := b.View("is-attach", "r0"); got != step.want[:1] {
			t.Errorf("after %s: is-attach is %s, want %s", step.verb, got, step.want[:1])
		}
	}
}

// detachedIsClosed checks that other programs can lock a disk as soon as marsd reports it as detached.
func detachedIsClosed(b *rig.Node, disk string) {
	t := b.T
	t.Helper()
	f, err := os.OpenFile(disk, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	claim := func() error { return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) }
	if claim() == nil {
		t.Fatal("another program can lock an attached disk")
	}
	for i := range 6 {
		b.Adm("detach", "r0", "--no-wait")
		testutil.WaitFor(t, rig.WaitLimit, "r0 is reported as detached", func() bool { return b.Res("actual-hostb/is-attached") == "0" })
		if err := claim(); err != nil {
			t.Fatalf("round %d: the disk is reported as detached, but is still locked: %v", i, err)
		}
		if err := syscall.Flock(int(f.Fd()), syscall.LOCK_UN); err != nil {
			t.Fatal(err)
		}
		b.Adm("attach", "r0")
	}
}
