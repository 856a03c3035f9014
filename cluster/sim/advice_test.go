package sim

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/testkit/oracle"
	"mars/logfile"
	"mars/symlinktree"
)

// step is a command that marsadm why recommends, and the node on which to run it.
type step struct {
	on   *node
	args []string
}

func (s step) verb() string { return s.args[0] }
func (s step) force() bool  { return slices.Contains(s.args, "--force") }
func (s step) String() string {
	return "on " + s.on.name + ": marsadm " + strings.Join(s.args, " ")
}

// advice is one reason of marsadm why with its commands.
type advice struct {
	text  string
	steps []step
}

// lostDisk precedes the commands for the case that the disk of a lost primary is gone.
const lostDisk = "If that disk is lost, continue without these writes, "

// screen is the output of marsadm why --json.
type screen struct {
	DiskState string `json:"disk_state"`
	Reasons   []struct {
		Text      string `json:"text"`
		Next      string `json:"next_command"`
		Effect    string `json:"effect"`
		Condition string `json:"condition"`
	} `json:"reasons"`
}

// why runs marsadm why on n. The screen is empty if the command fails.
func (n *node) why() screen { return n.whyOf(res) }

// whyOf runs it for any resource.
func (n *node) whyOf(name symlinktree.Resource) (s screen) {
	code, text := n.marsadm(2*time.Second, "why", "--json", string(name))
	if code != 0 || json.Unmarshal([]byte(text), &s) != nil {
		return screen{}
	}
	return s
}

// advised returns what marsadm why on n recommends for n.
func (n *node) advised() (out []advice) {
	for _, r := range n.why().Reasons {
		next := r.Next
		if _, other, ok := strings.Cut(r.Effect, lostDisk); ok && n.w.anyRebuilt() {
			next = other // the administrator knows that the disk is gone
		}
		if steps := n.steps(next); len(steps) > 0 {
			out = append(out, advice{r.Text, steps})
		} else {
			n.w.note("marsadm why on %s recommends %q: %s", n.name, next, r.Text)
		}
	}
	return out
}

// steps is parseSteps without the names of the resource and of its disk.
func (n *node) steps(next string) []step {
	list := n.parseSteps(next)
	for i, s := range list {
		list[i].args = slices.DeleteFunc(s.args, func(a string) bool { return a == string(res) || a == diskPath })
	}
	return list
}

// parseSteps parses the recommended commands; nil if they are not commands of marsadm. After "on b, c: " each of these
// hosts runs all commands.
func (n *node) parseSteps(next string) (out []step) {
	hosts := n.name
	if list, cmd, ok := strings.Cut(strings.TrimPrefix(next, "on "), ": "); ok && strings.HasPrefix(next, "on ") {
		hosts, next = list, cmd
	}
	for host := range strings.SplitSeq(hosts, ", ") {
		on := n.w.named(host)
		for c := range strings.SplitSeq(next, "; ") {
			f := strings.Fields(c)
			if on == nil || len(f) < 3 || f[0] != "marsadm" {
				return nil
			}
			out = append(out, step{on, f[1:]})
		}
	}
	return out
}

// TestSteps: an action can have several commands and several hosts.
func TestSteps(t *testing.T) {
	w := &world{}
	for _, name := range names {
		w.nodes = append(w.nodes, &node{w: w, name: name})
	}
	for next, want := range map[string]string{
		"marsadm invalidate r":               "[on a: marsadm invalidate]",
		"on b: marsadm down r; marsadm up r": "[on b: marsadm down on b: marsadm up]",
		"on b, c: marsadm invalidate r":      "[on b: marsadm invalidate on c: marsadm invalidate]",
		"on b, x: marsadm invalidate r":      "[]",
		"on b: systemctl start marsd":        "[]",
	} {
		if got := fmt.Sprint(w.nodes[0].steps(next)); got != want {
			t.Errorf("steps(%q) = %s, want %s", next, got, want)
		}
	}
}

func (w *world) named(host string) *node {
	for _, n := range w.nodes {
		if n.name == host {
			return n
		}
	}
	return nil
}

// anyRebuilt reports whether a machine was installed again, so that its old disk is gone.
func (w *world) anyRebuilt() bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.installed.Load() })
}

// reclaim notes that the administrator has chosen an older branch again; nil: a new one.
func (w *world) reclaim(h *writeHistory) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reclaimed = h
}

// designated returns the history with which the cluster has to continue.
func (w *world) designated() *writeHistory {
	w.mu.Lock()
	list, reclaimed := slices.Clone(w.sessions), w.reclaimed
	w.mu.Unlock()
	for _, x := range slices.Backward(list) {
		if (reclaimed == nil && w.newest(x.hist)) || (reclaimed != nil && !divided(x.hist, reclaimed)) {
			return x.hist
		}
	}
	return w.histories()[0]
}

// copyOf reports whether the replica of n is a copy of h, and how many acknowledged changes it lacks after replaying
// all its logs.
func (n *node) copyOf(h *writeHistory) (lacks int, ok bool) {
	img, ok := n.replica()
	if !ok {
		return 0, false
	}
	v := h.judge(img, oracle.OrderOnly)
	return v.Lag, v.OK()
}

// replica returns the disk of n after replaying all its logs; false if it is not consistent.
func (n *node) replica() ([]byte, bool) {
	s := n.snapshot()
	if s == nil || n.unseen.Load() {
		return nil, false
	}
	rep, ok := position(s, n.name)
	if !ok {
		return nil, false
	}
	img, err := n.w.readDisks(n.files())
	if err != nil {
		return nil, false
	}
	all := logs(n.files())
	at, from := logfile.Name{Seq: rep.Seq, Host: rep.Origin}, rep.Min
	for range 100 {
		p := all[at]
		next, end := following(s, all, at, int64(len(p)))
		img, _ = replayed(img, at.String(), p, from, end)
		if next.IsZero() {
			break
		}
		at, from = next, 0
	}
	return n.w.devicePart(img, s, n.name), true
}

// following returns the local log that continues at, and the position where at ends; zero if there is none.
func following(s *symlinktree.Snapshot, all map[logfile.Name][]byte, at logfile.Name, end int64) (next logfile.Name, left int64) {
	for _, e := range s.List(res.Dir()) {
		v, err := value.ParseVersion(e.Value)
		prev, follows := v.Predecessor()
		if err != nil || !follows || !strings.Contains(e.Path, "/version-") || prev.Seq != at.Seq || prev.Origin != at.Host {
			continue
		}
		l := logfile.Name{Seq: v.Seq, Host: v.Origin}
		if _, here := all[l]; here && l.Seq == at.Seq+1 && prev.Pos <= end {
			return l, prev.Pos
		}
	}
	return logfile.Name{}, end
}

// deleteUnproven follows the advice for a link that peers refuse. That is needed only if a crash has taken the proof of
// the link, and its author has purged the tombstone.
func (w *world) deleteUnproven() {
	w.links.mu.Lock()
	purged := w.links.purged
	w.links.mu.Unlock()
	if !purged {
		return
	}
	for _, n := range w.nodes {
		for _, a := range n.advised() {
			if s := a.steps[0]; s.verb() == "delete-file" {
				s.on.marsadm(commandTime, s.args...)
			}
		}
	}
}

// checkAdvice: no command that marsadm why recommends discards the most complete copy of the designated history.
func (w *world) checkAdvice(n *node) {
	for _, a := range n.advised() {
		for _, s := range a.steps {
			if x := w.loses(s); x != "" {
				w.violation("advice", "marsadm why on %s recommends %v: %s. Its reason: %s", n.name, s, x, a.text)
			}
		}
	}
}

// loses returns what the command would lose; "" if another copy is as complete, or if the device is in use elsewhere.
func (w *world) loses(s step) string {
	discards := slices.Contains([]string{"invalidate", "join-resource", "leave-resource"}, s.verb())
	if !discards && !((s.verb() == "primary" || s.verb() == "failover") && s.force()) {
		return ""
	}
	if p := w.primary(); p != nil && ((discards && p != s.on) || (!discards && p == s.on)) {
		return ""
	}
	h := w.designated()
	if h.forced && h.parent != nil && !h.parent.closed.Load() && !h.hasOwnWrites() { // it has no own writes, so nothing is lost if the old primary gets its role back
		h = h.parent
	}
	for _, f := range w.histories() { // the old primary was forced back, and has written nothing that this branch lacks
		if f.forced && f.parent == h && h.acked() <= f.fork-f.missed && !discards {
			if lacks, ok := s.on.copyOf(f); ok && lacks == 0 {
				return ""
			}
		}
	}
	lacks, ok := s.on.copyOf(h)
	for _, x := range w.nodes {
		if x == s.on {
			continue
		}
		theirs, good := x.copyOf(h)
		switch {
		case discards && good && theirs <= lacks:
			return ""
		case !discards && good && (!ok || theirs < lacks):
			return "the most complete copy is on " + x.name
		}
	}
	if discards && ok {
		return "no other member has a copy as complete"
	}
	return ""
}

// hasOwnWrites reports whether a device has acknowledged a change on this branch, after its fork.
func (h *writeHistory) hasOwnWrites() bool {
	return slices.ContainsFunc(h.j.Requests(), func(r oracle.Request) bool { return isAckedChange(r) && r.Branch == uint32(h.id) })
}

// obey runs the commands of the first reason of marsadm why that has any; false if there is none.
func (n *node) obey() bool {
	if n.get(schema.Disk.Of(res, n.name).Path) == "" {
		return false
	}
	list := n.advised()
	if len(list) == 0 {
		return false
	}
	defer n.w.recordChoice(n, list[0])()
	for _, s := range list[0].steps {
		if n.w.misadvise != nil {
			s = n.w.misadvise(s)
		}
		n.w.note("marsadm why on %s recommends %v", n.name, s)
		m := s.on
		ok := false
		switch s.verb() {
		case "primary":
			if s.force() {
				ok = m.failover(8 * time.Second)
			} else {
				ok = m.primary(8 * time.Second)
			}
		case "failover":
			ok = m.failOver(s.args[1:]...).ok
		case "join-resource":
			ok = m.joinAgain(10 * time.Second)
		case "add-volume":
			ok = m.giveDisks()
		case "invalidate":
			m.giveUp()
			ok = m.succeeds(10*time.Second, s.args)
		case "view", "wait-resource", "wait-cluster":
			return false
		default:
			ok = m.succeeds(2*time.Second, s.args)
		}
		if !ok {
			break
		}
	}
	return true
}

func (n *node) succeeds(timeout time.Duration, args []string) bool {
	code, _ := n.marsadm(timeout, append(slices.Clone(args), string(res))...)
	return code == 0
}
