//go:build e2e

// Package operator reads what marsadm why reports, and follows its advice as an operator would.
package operator

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// Tells waits until why reports a condition, also one that only explains a state.
func Tells(n *rig.Node, condition string) {
	n.T.Helper()
	n.WaitFor("reports "+condition, func() bool {
		return slices.ContainsFunc(Reasons(n), func(a Advice) bool { return a.Condition == condition })
	})
}

// Advice is one condition in the output of `marsadm why r0 --json`.
type Advice struct {
	Condition string `json:"condition"`
	Level     string `json:"level"`
	Text      string `json:"text"`
	Effect    string `json:"effect"`
	Next      string `json:"next_command"`
}

// Problems returns the conditions that why finds on the node, the most urgent first, without those that only explain a
// state. limits are further options of why.
func Problems(n *rig.Node, limits ...string) []Advice {
	n.T.Helper()
	return slices.DeleteFunc(Reasons(n, limits...), func(a Advice) bool { return a.Level == "OK" })
}

// Reasons returns all conditions that why finds on the node.
func Reasons(n *rig.Node, limits ...string) []Advice {
	n.T.Helper()
	if !n.HasOwnSpace() {
		limits = append(limits, "--check-used=100:100", "--check-free=1:0")
	}
	var doc struct {
		Reasons []Advice `json:"reasons"`
	}
	out, errs, code := n.Try(append([]string{"why", "r0", "--json", "--window=10", "--check-silent=10:60"}, limits...)...)
	if err := json.Unmarshal([]byte(out), &doc); err != nil {
		n.T.Fatalf("why on %s: exit code %d, %v, %s%s", n.Name, code, err, out, errs)
	}
	return doc.Reasons
}

// Finds waits until why reports the condition on the node, or any condition if it is empty. also is a further check of
// it, or nil.
func Finds(n *rig.Node, condition string, also func(Advice) bool) {
	n.T.Helper()
	var list []Advice
	defer func() {
		if n.T.Failed() {
			n.T.Logf("%s finds %+v", n.Name, list)
		}
	}()
	n.WaitFor("finds "+condition, func() bool {
		list = Problems(n)
		return slices.ContainsFunc(list, func(a Advice) bool { return (condition == "" || a.Condition == condition) && (also == nil || also(a)) })
	})
}

// IsFine waits until why finds no problem on any node.
func IsFine(c *rig.Cluster) {
	c.T.Helper()
	for _, n := range c.Nodes {
		n.WaitFor("finds no problem", func() bool { return len(Problems(n)) == 0 })
	}
}

// Follow runs the commands that why advises on the node until it finds no problem. The first problem must be one of the
// wanted conditions.
func Follow(n *rig.Node, wanted ...string) {
	n.T.Helper()
	var list []Advice
	defer func() {
		if n.T.Failed() {
			n.T.Logf("%s finds %+v", n.Name, list)
		}
	}()
	testutil.WaitFor(n.T, rig.WaitLimit, n.Name+" finds "+strings.Join(wanted, " or "), func() bool {
		list = Problems(n)
		for _, w := range wanted {
			if len(list) > 0 && list[0].Condition == w {
				return true
			}
		}
		return false
	})
	defer func() {
		if n.T.Failed() {
			n.T.Logf("%s finds %+v", n.Name, list)
		}
	}()
	done := ""
	testutil.WaitFor(n.T, rig.WaitLimit, "the advice on "+n.Name+" ends all problems", func() bool {
		list = Problems(n)
		if len(list) == 0 {
			return true
		}
		if p := askThere(n.Cluster, list[0]); p.Next != done {
			done = p.Next
			n.T.Logf("%s: %s: %s: %s", n.Name, p.Condition, p.Text, done)
			Do(n.Cluster, n, done)
		}
		return false
	})
}

// askThere returns the advice to follow: if p only refers to why on another host, the first advice there.
func askThere(c *rig.Cluster, p Advice) Advice {
	for _, m := range c.Nodes {
		if on := "on " + m.Name + ": "; p.Next == on+"marsadm why r0" {
			if there := Problems(m); len(there) > 0 {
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
func mendCause(c *rig.Cluster) {
	if cure := c.Cure; cure != nil {
		c.Cure = nil
		cure()
	}
}

// Do runs a command that why has printed on node n, and simulates those of other programs.
func Do(c *rig.Cluster, n *rig.Node, command string) {
	n.T.Helper()
	if on, rest, found := strings.Cut(command, ": "); found && strings.HasPrefix(on, "on ") {
		for _, m := range c.Nodes {
			if slices.Contains(strings.Split(on[3:], ", "), m.Name) {
				Do(c, m, rest)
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
			if n.Frozen {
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
					n.CopySecret(m)
				}
			}
		case w[0] == "ln":
			rig.Tool(n.T, w[0], w[1:]...)
		case onlyLooks(w):
			mendCause(c)
		case w[0] == "marsadm":
			runMarsadm(c, n, part)
		default:
			n.T.Fatalf("why advises %q, which the test cannot run", part)
		}
	}
}

// onlyLooks reports whether the words are those of a command that only looks or waits.
func onlyLooks(w []string) bool {
	switch w[0] {
	case "marsadm":
		return w[1] == "view" || w[1] == "timeline"
	case "ping", "df", "du", "ip", "journalctl", "ls", "dmesg", "findmnt", "iostat", "ss", "swapon", "timedatectl":
		return true
	}
	return false
}

// runMarsadm runs an advised command of marsadm on node n, and consents if it is asked to. It only logs a failure.
func runMarsadm(c *rig.Cluster, n *rig.Node, command string) {
	n.T.Helper()
	w := strings.Fields(command)
	if strings.HasPrefix(w[1], "wait-") || slices.Contains(w, "wait") {
		mendCause(c)
	}
	if w[1] == "join-cluster" { // the effect of the condition names the steps before it
		n.Stop()
		n.Hand("rm -r *")
		n.Start()
		w = append(w, "--ip="+n.Addr)
	}
	fillPlaceholders(c, n, w)
	_, errs, code := n.Try(w[1:]...)
	if code != 0 && strings.Contains(errs, "add --yes") {
		n.T.Logf("%s on %s needs consent, and gets it: %s", command, n.Name, errs)
		_, errs, code = n.Try(append(w[1:], "--yes")...)
	}
	if code != 0 && strings.Contains(errs, "admits only invited nodes") {
		n.T.Logf("%s on %s needs an invitation, and gets it: %s", command, n.Name, errs)
		peer := c.Nodes[slices.IndexFunc(c.Nodes, func(p *rig.Node) bool { return p.Name == w[2] })]
		_, errs, code = n.Try(peer.Invite(n)...)
	}
	if code != 0 {
		n.T.Logf("%s on %s: exit code %d: %s", command, n.Name, code, errs)
	}
}

// fillPlaceholders replaces the words in capitals of a command for node n by values.
func fillPlaceholders(c *rig.Cluster, n *rig.Node, w []string) {
	n.T.Helper()
	for i, arg := range w {
		switch arg {
		case "DISK":
			if w[1] == "add-volume" {
				w[i] = n.Disk("disk."+w[3], 4*rig.MiB)
			} else {
				size, _ := strconv.ParseInt(n.Res("size"), 10, 64)
				w[i] = n.Disk("disk", size)
			}
		case "TIME":
			w[i] = "good"
		case "COMMAND":
			w[i] = "true"
		case "ADDR":
			for _, m := range c.Nodes {
				if m.Name == w[i-1] {
					w[i] = m.Addr
				}
			}
		}
	}
}

// Explains waits until the output of why contains all words.
func Explains(n *rig.Node, words ...string) (text string) {
	n.T.Helper()
	defer func() {
		if n.T.Failed() {
			n.T.Logf("%s: marsadm why r0:\n%s", n.Name, text)
		}
	}()
	n.WaitFor("why says: "+strings.Join(words, ", "), func() bool {
		text, _, _ = n.Try("why", "r0")
		for _, w := range words {
			if !strings.Contains(text, w) {
				return false
			}
		}
		return true
	})
	return text
}
