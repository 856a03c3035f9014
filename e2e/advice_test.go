package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"mars/cluster/status"
	"mars/internal/testkit/alerttest"
	"mars/internal/testkit/testutil"
)

// advice is one condition in the output of `marsadm why r0 --json`.
type advice struct {
	Condition string `json:"condition"`
	Level     string `json:"level"`
	Text      string `json:"text"`
	Effect    string `json:"effect"`
	Next      string `json:"next_command"`
}

// hasOwnSpace reports whether /mars of the node is a file system of its own. Otherwise its free space depends on the
// machine that runs the tests.
func (n *Node) hasOwnSpace() bool { return n.i < len(n.c.opt.mars) && n.c.opt.mars[n.i] > 0 }

// problems returns the conditions that why finds on the node, the most urgent first, without those that only explain a
// state. limits are further options of why.
func (n *Node) problems(limits ...string) []advice {
	n.t.Helper()
	return slices.DeleteFunc(n.reasons(limits...), func(a advice) bool { return a.Level == "OK" })
}

// reasons returns all conditions that why finds on the node.
func (n *Node) reasons(limits ...string) []advice {
	n.t.Helper()
	if !n.hasOwnSpace() {
		limits = append(limits, "--check-used=100:100", "--check-free=1:0")
	}
	var doc struct {
		Reasons []advice `json:"reasons"`
	}
	out, errs, code := n.Try(append([]string{"why", "r0", "--json", "--window=10", "--check-silent=10:60"}, limits...)...)
	if err := json.Unmarshal([]byte(out), &doc); err != nil {
		n.t.Fatalf("why on %s: exit code %d, %v, %s%s", n.Name, code, err, out, errs)
	}
	return doc.Reasons
}

// finds waits until why reports the condition on the node, or any condition if it is empty. also is a further check of
// it, or nil.
func (n *Node) finds(condition string, also func(advice) bool) {
	n.t.Helper()
	var list []advice
	defer func() {
		if n.t.Failed() {
			n.t.Logf("%s finds %+v", n.Name, list)
		}
	}()
	n.WaitFor("finds "+condition, func() bool {
		list = n.problems()
		return slices.ContainsFunc(list, func(a advice) bool { return (condition == "" || a.Condition == condition) && (also == nil || also(a)) })
	})
}

// isFine waits until why finds no problem on any node.
func (c *Cluster) isFine() {
	c.t.Helper()
	for _, n := range c.Nodes {
		n.WaitFor("finds no problem", func() bool { return len(n.problems()) == 0 })
	}
}

// follow runs the commands that why advises on the node until it finds no problem. The first problem must be one of the
// wanted conditions.
func (n *Node) follow(wanted ...string) {
	n.t.Helper()
	var list []advice
	defer func() {
		if n.t.Failed() {
			n.t.Logf("%s finds %+v", n.Name, list)
		}
	}()
	testutil.WaitFor(n.t, waitLimit, n.Name+" finds "+strings.Join(wanted, " or "), func() bool {
		list = n.problems()
		for _, w := range wanted {
			if len(list) > 0 && list[0].Condition == w {
				return true
			}
		}
		return false
	})
	defer func() {
		if n.t.Failed() {
			n.t.Logf("%s finds %+v", n.Name, list)
		}
	}()
	done := ""
	testutil.WaitFor(n.t, waitLimit, "the advice on "+n.Name+" ends all problems", func() bool {
		if list = n.problems(); len(list) == 0 {
			return true
		}
		if p := n.c.askThere(list[0]); p.Next != done {
			done = p.Next
			n.t.Logf("%s: %s: %s: %s", n.Name, p.Condition, p.Text, done)
			n.c.do(n, done)
		}
		return false
	})
}

// askThere returns the advice to follow: if p only refers to why on another host, the first advice there.
func (c *Cluster) askThere(p advice) advice {
	for _, m := range c.Nodes {
		if on := "on " + m.Name + ": "; p.Next == on+"marsadm why r0" {
			if there := m.problems(); len(there) > 0 {
				p = there[0]
				if !strings.HasPrefix(p.Next, "on ") {
					p.Next = on + p.Next
				}
			}
			break
		}
	}
	return p
}

// mendCause removes the cause of the trouble. It runs when the advice is to look for the cause or to wait.
func (c *Cluster) mendCause() {
	if cure := c.cure; cure != nil {
		c.cure = nil
		cure()
	}
}

// do runs a command that why has printed on node n, and simulates those of other programs.
func (c *Cluster) do(n *Node, command string) {
	n.t.Helper()
	if on, rest, found := strings.Cut(command, ": "); found && strings.HasPrefix(on, "on ") {
		for _, m := range c.Nodes {
			if slices.Contains(strings.Split(on[3:], ", "), m.Name) {
				c.do(m, rest)
			}
		}
		return
	}
	for part := range strings.SplitSeq(command, "; ") {
		switch w := strings.Fields(part); {
		case part == "systemctl start marsd":
			if !n.Running() {
				n.Start()
			}
		case part == "systemctl restart marsd":
			if n.frozen {
				n.Thaw()
			} else if n.Running() {
				n.Stop()
			}
			if !n.Running() {
				n.Start()
			}
		case w[0] == "scp":
			for _, m := range c.Nodes {
				if strings.HasPrefix(w[1], m.Name+":") {
					n.copySecret(m)
				}
			}
		case w[0] == "ln":
			tool(n.t, w[0], w[1:]...)
		case w[0] == "marsadm" && (w[1] == "view" || w[1] == "timeline"), slices.Contains([]string{"ping", "df", "du", "ip", "journalctl", "ls", "dmesg", "findmnt", "iostat", "ss", "swapon", "timedatectl"}, w[0]): // commands that only look or wait
			c.mendCause()
		case w[0] == "marsadm":
			if strings.HasPrefix(w[1], "wait-") {
				c.mendCause()
			}
			if w[1] == "join-cluster" { // the effect of the condition names the steps before it
				n.Stop()
				n.hand("rm -r *")
				n.Start()
				w = append(w, "--ip="+n.Addr)
			}
			for i, arg := range w {
				if arg == "DISK" && w[1] == "add-volume" {
					w[i] = n.Disk("disk."+w[3], 4*mib)
				} else if arg == "DISK" {
					size, _ := strconv.ParseInt(n.Res("size"), 10, 64)
					w[i] = n.Disk("disk", size)
				}
				if arg == "MOMENT" {
					w[i] = "good"
				}
				if arg == "COMMAND" {
					w[i] = "true"
				}
				if arg == "ADDR" {
					for _, m := range c.Nodes {
						if m.Name == w[i-1] {
							w[i] = m.Addr
						}
					}
				}
			}
			if _, errs, code := n.Try(w[1:]...); code != 0 {
				n.t.Logf("%s on %s: exit code %d: %s", part, n.Name, code, errs)
			}
		default:
			n.t.Fatalf("why advises %q, which the test cannot run", part)
		}
	}
}

// unmeasured lists conditions that metrics do not have, or only a minute later: those of a stopped marsd and of silent
// hosts. The test of replica-silent covers the latter.
var unmeasured = []string{"daemon-never", "daemon-stopped", "daemon-silent", "primary-silent", "old-primary-silent"}

// trouble is a fault that an operator meets.
type trouble struct {
	name  string
	spoil func()   // causes the fault; may set Cluster.cure and Cluster.verify
	on    *Node    // the node on which why is asked
	finds []string // conditions, one of which must be the first problem
}

// mend causes each fault on r0 and follows the advice of why until no node has a problem. While a condition lasts,
// status, its JSON, the metrics and the page must show it and its alert must fire. marsd must run with serveWeb.
func (c *Cluster) mend(t *testing.T, troubles []trouble) {
	var alerts []alerttest.Case
	for _, tt := range troubles {
		ok := t.Run(tt.name, func(t *testing.T) {
			begin := time.Now()
			c.cure, c.verify = nil, func() {}
			tt.spoil()
			text := ""
			if !slices.Contains(unmeasured, tt.finds[0]) {
				var scrape string
				scrape, text = tt.on.showsProblem(tt.finds...)
				alerts = append(alerts, tt.on.alertsOf(tt.name, scrape))
			}
			tt.on.follow(tt.finds...)
			for _, n := range c.Nodes {
				n.WaitFor("finds no problem", func() bool { return len(n.problems()) == 0 })
				alerts = append(alerts, n.alertsOf("after "+tt.name, n.showsNoProblem(text)))
			}
			if c.cure != nil {
				t.Error("the problem ended although no advice was to look for its cause")
			}
			c.verify()
			t.Logf("%v", time.Since(begin).Round(time.Second))
		})
		if !ok {
			for _, n := range c.Nodes {
				out, errs, _ := n.Try("why", "r0")
				t.Logf("%s: %s%s", n.Name, out, errs)
			}
			break
		}
	}
	alerttest.Check(t, "..", alerts...)
}

// advisedPair starts a long test with two nodes that replicate r0 and serve the status page.
func advisedPair(t *testing.T, size int, args ...string) (c *Cluster, a, b *Node) {
	testutil.Long(t)
	t.Parallel()
	c = NewCluster(t, 2, WithArgs(append(args, fastArgs...)...))
	a, b = c.Nodes[0], c.Nodes[1]
	c.serveWeb()
	replicate(a, b, size)
	return c, a, b
}

// serveWeb restarts marsd on all nodes with its HTTP server.
func (c *Cluster) serveWeb() {
	for _, n := range c.Nodes {
		n.Stop()
		n.Args = append(slices.Clone(n.Args), "--http", n.Addr+webPort)
		n.Start()
	}
}

// TestAdviceIsTried: a file advice_*_test.go names each condition that advises a command. So no new advice stays
// untested.
func TestAdviceIsTried(t *testing.T) {
	files, err := filepath.Glob("advice_*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	var tests strings.Builder
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		tests.Write(b)
	}
	for _, c := range status.Conditions {
		if c.Action != "" && !strings.Contains(tests.String(), strconv.Quote(c.Name)) {
			t.Errorf("no advice_*_test.go follows the advice for the condition %s", c.Name)
		}
	}
}

// spoilLink sets a link by hand, as an operator by mistake would.
func (n *Node) spoilLink(path, value string) {
	n.t.Helper()
	tool(n.t, "ln", "-sfn", value, n.Root()+"/"+path)
}

// invalidatePaused discards the replica of n, and leaves its full sync paused at the start. invalidate switches the sync
// on, which can end before pause-sync, so its progress is reset by hand.
func (n *Node) invalidatePaused() {
	n.t.Helper()
	n.Adm("invalidate", "r0", "--full")
	n.Adm("pause-sync", "r0")
	n.Adm("detach", "r0")
	n.hand("ln -sfn 0 resource-r0/syncstatus-%s", n.Name)
	n.Adm("attach", "r0")
	n.Adm("wait-cluster")
}
