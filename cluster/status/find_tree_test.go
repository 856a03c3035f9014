package status

import (
	"maps"
	"slices"
	"syscall"
	"testing"
	"time"

	"mars/cluster/model/message"
	"mars/internal/testkit/memtree"
	"mars/symlinktree"
)

// twoNodes returns a context of node a at second 1000, with a and b as members of r0.
func twoNodes(d *Daemon, more links) *Context {
	l := links{"uuid": "a_1.000000000", "ips/ip-a": "10.0.0.1", "ips/ip-b": "10.0.0.2", "actual-a/time": "1000.000000000", "actual-a/alive": "1",
		"resource-r0/size": "4096", "resource-r0/primary": "b", "resource-r0/data-a": "/dev/a", "resource-r0/data-b": "/dev/b"}
	maps.Copy(l, more)
	return &Context{Tree: memtree.Tree(l), Node: "a", Host: "a", Now: symlinktree.Stamp(1000e9), Real: time.Unix(1000, 0), Window: DefaultWindow, Daemon: d}
}

func conditionsOf(s *Summary) (names []string) {
	for _, p := range s.Problems {
		names = append(names, p.Condition)
	}
	return names
}

// A node that cannot write its tree reports that, and does not blame the peers whose heartbeats it cannot store.
func TestOwnTreeFault(t *testing.T) {
	old := links{"actual-a/time": "100.000000000", "actual-b/time": "100.000000000"}
	for _, c := range []struct {
		name   string
		daemon Daemon
		want   []string
	}{
		{"no inodes", Daemon{Locked: true, Measured: &Measured{Silent: map[string]Silence{"b": {For: time.Hour}}}, TreeFault: noInodes}, []string{"tree-unwritable"}},
		{"read-only", Daemon{Locked: true, Measured: &Measured{Age: 900 * time.Second}, TreeFault: readOnly}, []string{"tree-unwritable"}},
	} {
		x := twoNodes(&c.daemon, old)
		s := x.Summary([]string{"r0"})
		if got := conditionsOf(s); !slices.Equal(got, c.want) || s.Nodes[0].State != "alive" || s.Nodes[1].State != "unknown" {
			t.Errorf("%s: problems %v, nodes %+v; want %v, a alive and b unknown", c.name, got, s.Nodes, c.want)
		}
	}
	got := conditionsOf(twoNodes(&Daemon{TreeFault: readOnly}, old).Summary(nil))
	if !slices.Contains(got, "tree-unwritable") || !slices.Contains(got, "daemon-stopped") {
		t.Errorf("with a stopped marsd the problems are %v, want the tree and marsd", got)
	}
}

func TestMeasuredTreeFault(t *testing.T) {
	cause := message.Message{Text: "/my tree\n is full", Reason: noInodes.Reason}
	if got := ParseMeasured(Measured{TreeFault: cause}.Encode("x", time.Hour), "x", time.Hour); got == nil || got.TreeFault != cause || len(got.Silent) > 0 {
		t.Errorf("parsed %+v, want only the fault %q", got, cause)
	}
}

// After join-cluster the links of a peer can be here before its heartbeat. That is a problem only if it lasts.
func TestNewPeer(t *testing.T) {
	for _, c := range []struct {
		name   string
		silent map[string]Silence
		more   links
		alarm  bool
	}{
		{name: "not measured yet"},
		{name: "known for a second", silent: map[string]Silence{"b": {For: time.Second, AtLeast: true}}},
		{name: "known for a minute", silent: map[string]Silence{"b": {For: time.Minute, AtLeast: true}}, alarm: true},
		{name: "never measured, for lack of an address", more: links{"ips/ip-b": "no address"}, alarm: true},
	} {
		got := conditionsOf(twoNodes(&Daemon{Locked: true, Measured: &Measured{Silent: c.silent}}, c.more).Summary(nil))
		if slices.Contains(got, "daemon-never") != c.alarm || (!c.alarm && len(got) > 0) {
			t.Errorf("%s: problems %v, want an alarm: %v", c.name, got, c.alarm)
		}
	}
}

var (
	noInodes = message.Message{Text: "/mars has no free inodes", Reason: message.NoInodes.With(message.Path, "/mars")}
	readOnly = message.DescribeTreeFault(nil, "/mars", syscall.EROFS)
)

// A node without logs whose file system counts as full gets advice, too.
func TestFullWithoutLogs(t *testing.T) {
	s := twoNodes(nil, links{"actual-a/emergency": "2", "actual-a/rest-space": "0", "actual-a/total-space": "0"}).Summary(nil)
	if got := conditionsOf(s); !slices.Contains(got, "emergency-level") {
		t.Errorf("problems %v", got)
	}
}
