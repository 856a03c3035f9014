package status

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/symlinktree"
)

// listedLinks is links with directories.
type listedLinks struct{ links }

func (l listedLinks) List(dir string) (list []symlinktree.Entry) {
	for _, p := range slices.Sorted(maps.Keys(l.links)) {
		if path.Dir(p) == dir {
			list = append(list, symlinktree.Entry{Path: p, Value: l.links[p], Stamp: 1})
		}
	}
	return list
}

var sectionWord = regexp.MustCompile(`^(\d)([a-z])(\d+)$`)

// splitCluster returns the context of node for resource r. A member is described by its name, the logs of its history
// like 1a100 (log 1 of a, up to offset 100), and the words dead or syncing. A primary in parentheses is the last one.
func splitCluster(node, primary string, members []string) *Context {
	l := links{"resource-r/size": "4096", "resource-r/primary": primary, "resource-r/actual-" + primary + "/is-primary": "1"}
	if last := strings.Trim(primary, "()"); last != primary {
		l["resource-r/primary"], l["resource-r/userspace/last-primary"] = symlinktree.NoHost, last
	}
	for _, m := range members {
		words := strings.Fields(m)
		host, prev := words[0], ""
		l["ips/ip-"+host], l["actual-"+host+"/time"] = "10.0.0.1", "1000.000000000"
		l["resource-r/data-"+host], l["resource-r/syncstatus-"+host] = "/dev/"+host, "4096"
		for _, on := range []string{"todo-H/attach", "todo-H/connect", "todo-H/sync", "todo-H/allow-replay", "actual-H/is-attached", "actual-H/is-replaying", "actual-H/is-copying"} {
			l["resource-r/"+strings.Replace(on, "H", host, 1)] = "1"
		}
		for _, w := range words[1:] {
			switch w {
			case "dead":
				l["actual-"+host+"/time"] = "900.000000000"
			case "syncing":
				l["resource-r/syncstatus-"+host] = "0"
			default:
				s := sectionWord.FindStringSubmatch(w)
				at := fmt.Sprintf("log-00000000%s-%s,%s", s[1], s[2], s[3])
				version := strings.Repeat(s[1], 32) + "," + at
				l["resource-r/version-00000000"+s[1]+"-"+host], l["resource-r/replay-"+host] = version+":"+prev, at+",0"
				prev = version
			}
		}
	}
	return &Context{Tree: listedLinks{l}, Node: node, Host: node, Res: "r", Now: 1000e9, Real: time.Unix(1000, 0), Window: DefaultWindow}
}

// TestSplitAdvice: all running members give the same advice, whatever their side is.
func TestSplitAdvice(t *testing.T) {
	for _, c := range []struct {
		name, primary string
		members       []string
		sides         string
		condition, on string
		says          []string // parts of the problem and the effect
	}{
		{"a member has entered the empty log of the forced one", "c", []string{"a 1a150", "b 1a100 2c0", "c 1a100 2c0"},
			"[[c b] [a]]", "split-brain-empty", "a", []string{"c (with b) was made primary", "a has 50 B that c lacks", "run on b, c, which discards nothing"}},
		{"a member has followed the old primary", "c", []string{"a 1a150", "b 1a150", "c 1a100 2c0"},
			"[[c] [a b]]", "split-brain-empty", "a", []string{"a (with b) has 50 B", "run on c, which discards nothing", "run on a, b: marsadm invalidate"}},
		{"the writer takes over, although its published length is older", "a", []string{"a 1c100 2a0", "b 1c150", "c 1c140"},
			"[[a] [c b]]", "split-brain-empty", "c", []string{"run on a, which discards nothing"}},
		{"a member before the fork loses nothing", "c", []string{"a 1a150", "b 1a90", "c 1a100 2c20"},
			"[[c] [a]]", "split-brain", "a", []string{"keeps the data of c and discards 50 B of a"}},
		{"two members on each side", "d", []string{"a 1b120", "b 1b150", "c 1b100 2d10", "d 1b100 2d20"},
			"[[d c] [b a]]", "split-brain", "a, b", []string{"d (with c) has 20 B and b (with a) has 50 B", "discards 50 B of b"}},
		{"the dead writer does not hide its replica", "b", []string{"a 1a150 dead", "b 1a100 2b20", "c 1a130"},
			"[[b] [a c]]", "split-brain", "c", []string{"a (with c) has 50 B", "possibly with more writes: a"}},
		{"the replica of the dead writer has more than the empty primary", "b", []string{"a 1a150 dead", "b 1a100 2b0", "c 1a130"},
			"[[b] [a c]]", "split-brain-empty", "c", []string{"run on b, which discards 20 B of a", "possibly with more writes: a"}},
		{"a syncing replica cannot take over", "b", []string{"a 1a150 dead", "b 1a100 2b0", "c 1a130 syncing"},
			"[[b] [a c]]", "split-brain", "c", nil},
		{"the whole other side is dead", "b", []string{"a 1a150 dead", "b 1a100 2b20", "c 1a130 dead", "d 1a100 2b20"},
			"[[b d] [a c]]", "split-brain-silent", "b", []string{"a (with c) has 50 B that b lacks"}},
		{"a dead member on the side of the primary", "c", []string{"a 1a100 2c20 dead", "b 1b150", "c 1a100 2c20"},
			"[[c a] [b]]", "split-brain", "b", nil},
		{"the primary is dead", "b", []string{"a 1a150", "b 1a100 2b20 dead", "c 1a100 2b20"},
			"[[b c] [a]]", "split-brain", "a", []string{"The action needs b, which is unreachable"}},
		{"the writer has left its side", "b", []string{"a 1a100 2b20", "b 1a100 2b20", "c 1a130"},
			"[[b a] [c]]", "split-brain", "c", []string{"discards 30 B of c"}},
		{"three sides", "c", []string{"a 1a150", "b 1a100 2b10", "c 1a100 2c20"},
			"[[c] [a] [b]]", "split-brain", "a, b", []string{"c has 20 B, a has 50 B and b has 10 B", "discards 50 B of a and 10 B of b"}},
		{"three sides, one of them dead", "c", []string{"a 1a150 dead", "b 1a100 2b10", "c 1a100 2c20"},
			"[[c] [a] [b]]", "split-brain", "b", []string{"possibly with more writes: a"}},
		{"three sides, only one has written", "c", []string{"a 1a150", "b 1a120 2b0", "c 1a100 2c0"},
			"[[c] [a] [b]]", "split-brain-empty", "a", []string{"run on b, c, which discards nothing"}},
		{"three sides, the larger one replaces the empty primary", "c", []string{"a 1a150", "b 1a100 2b70", "c 1a100 2c0"},
			"[[c] [a] [b]]", "split-brain-empty", "b", []string{"run on a, c, which discards 50 B of a"}},
		{"a member between two forks follows the primary", "c", []string{"a 1a150", "b 1a50 2b10", "c 1a100 2c20", "d 1a80"},
			"[[c d] [a] [b]]", "split-brain", "a, b", nil},
		{"a member between two forks has diverged from the primary", "b", []string{"a 1a150", "b 1a50 2b10", "c 1a100 2c20", "d 1a80"},
			"[[b] [a d] [c]]", "split-brain", "a, c, d", nil},
		{"no primary", "(c)", []string{"a 1a150", "b 1a150", "c 1a100 2c20"},
			"[[c] [a b]]", "split-brain-no-primary", "c", []string{"run on a, b, which discards 50 B of a"}},
		{"no primary, and the last one is dead", "(c)", []string{"a 1a150", "b 1a100 2c15", "c 1a100 2c20 dead"},
			"[[c b] [a]]", "split-brain-no-primary", "b", []string{"run on a, which discards 5 B of c and 50 B of a"}},
		{"no primary, and the last one has written nothing", "(c)", []string{"a 1a150", "b 1a100 2c0", "c 1a100 2c0"},
			"[[c b] [a]]", "split-brain-no-primary", "a", []string{"run on b, c, which discards nothing"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, m := range c.members {
				if strings.HasSuffix(m, "dead") {
					continue
				}
				x := splitCluster(m[:1], c.primary, c.members)
				if got := fmt.Sprint(x.SplitSides()); got != c.sides {
					t.Fatalf("sides %s, want %s", got, c.sides)
				}
				list := x.Findings(x.Report(x.Host))
				i := slices.IndexFunc(list, func(f Finding) bool { return strings.HasPrefix(f.Name, "split-brain") })
				if i < 0 || list[i].Severity < list[0].Severity || list[i].Name != c.condition || list[i].On != c.on {
					t.Fatalf("%s finds %+v, want %s on %s as the worst", x.Host, list, c.condition, c.on)
				}
				for _, want := range c.says {
					if text := list[i].Problem + ". " + list[i].Effect; !strings.Contains(text, want) {
						t.Errorf("%s: no %q in %q", x.Host, want, text)
					}
				}
			}
		})
	}
}

// TestSplitHidesNoProblem: a split brain does not explain an unreachable primary, or a paused replica on its side.
func TestSplitHidesNoProblem(t *testing.T) {
	find := func(x *Context, name string) Finding {
		list := x.Findings(x.Report(x.Host))
		i := slices.IndexFunc(list, func(f Finding) bool { return f.Name == name })
		if i < 0 {
			t.Fatalf("%s finds %+v, want %s", x.Host, list, name)
		}
		return list[i]
	}
	for _, node := range []string{"a", "c"} {
		x := splitCluster(node, "b", []string{"a 1a150", "b 1a100 2b20 dead", "c 1a100 2b20"})
		if f := find(x, "primary-silent"); !strings.Contains(f.Effect, "fail over on c") {
			t.Errorf("%s: %q, want a failover to c, which has the writes of the primary", node, f.Effect)
		}
	}
	x := splitCluster("c", "b", []string{"a 1a150 dead", "b 1a100 2b20", "c 1a100 2b20"})
	x.Tree.(listedLinks).links["resource-r/todo-c/allow-replay"] = "0"
	find(x, "replay-paused")
}

// TestSplitAfterMissingDisk: the disk of the member that is to take over must be repaired first.
func TestSplitAfterMissingDisk(t *testing.T) {
	x := splitCluster("b", "b", []string{"a 1a150", "b 1a100 2b0"})
	x.Tree.(listedLinks).links["resource-r/actual-a/is-attached"] = "0"
	if list := x.Findings(x.Report("b")); len(list) < 2 || list[0].Name != "replica-unusable" || list[1].Name != "split-brain-empty" {
		t.Errorf("%+v, want replica-unusable, then split-brain-empty", list)
	}
}

// TestOwnDowntimeIsNoSilence: marsd on b has just started. It advises no failover before it could have heard of a.
func TestOwnDowntimeIsNoSilence(t *testing.T) {
	for uptime, want := range map[time.Duration]string{time.Second: "primary-unheard", time.Minute: "primary-silent"} {
		x := splitCluster("b", "a", []string{"a 1a100 dead", "b 1a100"})
		x.Daemon = &Daemon{Locked: true, Measured: &Measured{Silent: map[string]Silence{"a": {For: uptime, AtLeast: true}}}}
		if list := x.Findings(x.Report("b")); list[0].Name != want {
			t.Errorf("%v after the start: %+v, want %s", uptime, list, want)
		}
	}
}

// An empty twin has the role. The advice keeps the other side, also while that is unreachable.
func TestAdviceKeepsOriginalOfEmptyTwin(t *testing.T) {
	for _, tt := range []struct{ original, twin, disk, want string }{
		{"a 1a100", "b 1b0", "/p/mars.r.bbbbbbbb", "split-brain-empty on a"},
		{"a 1a0 dead", "b 1b0", "/p/mars.r.bbbbbbbb", "split-brain-empty on a"},
		{"a 1a100", "b 1b50", "/p/mars.r.bbbbbbbb", "created-twice on a"},
		{"a 1a100", "b 1b0", "/dev/b", "created-twice on a"},
	} {
		c := splitCluster("b", "b", []string{strings.Replace(tt.original, " ", " 0a0 ", 1), strings.Replace(tt.twin, " ", " 0b0 ", 1)})
		tree := c.Tree.(listedLinks).links
		tree["resource-r/data-b"] = tt.disk
		tree["resource-r/pooled-b"] = `{"id":"bbbbbbbb"}`
		found := c.Findings(c.Report("b"))
		if !slices.ContainsFunc(found, func(f Finding) bool { return f.Name+" on "+f.On == tt.want }) {
			t.Errorf("%+v: %+v", tt, found)
		}
	}
}
