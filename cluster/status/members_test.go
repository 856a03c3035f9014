package status

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"mars/symlinktree"
)

// fullLinks is links that can be listed.
type fullLinks struct{ links }

func (l fullLinks) List(dir string) (out []symlinktree.Entry) {
	for path, v := range l.links {
		if in, name, ok := strings.Cut(path, "/"); (ok && in == dir && !strings.Contains(name, "/")) || (!ok && dir == "") {
			out = append(out, symlinktree.Entry{Path: path, Value: v, Stamp: 1})
		}
	}
	return out
}

// TestSilentPrimary: status, summary and overview agree when a primary counts as unreachable. After a forced failover
// the unreachable node is a replica.
func TestSilentPrimary(t *testing.T) {
	for _, c := range []struct {
		silence    int
		designated string
		bPrimary   string
		want       string
	}{
		{2, "a", "0", "a alive up, primary=true silent=false rate=7168; b alive up, primary=false silent=false rate=0"},
		{35, "a", "0", "a silent down, primary=true silent=true rate=-; b alive up, primary=false silent=false rate=0"},
		{35, "b", "1", "b alive up, primary=true silent=false rate=9216; a silent down, primary=false silent=true rate=-"},
	} {
		l := fullLinks{links{"ips/ip-a": "10.0.0.1", "ips/ip-b": "10.0.0.2", "resource-r/size": "4096", "resource-r/primary": c.designated,
			"resource-r/data-a": "/dev/a", "resource-r/data-b": "/dev/b",
			"resource-r/actual-a/is-primary": "1", "resource-r/actual-a/amount-write_rate": "7",
			"resource-r/actual-b/is-primary": c.bPrimary, "resource-r/actual-b/amount-write_rate": map[string]string{"0": "0", "1": "9"}[c.bPrimary],
			"actual-a/time": fmt.Sprintf("%d.000000000", 1000-c.silence), "actual-b/time": "1000.000000000"}}
		x := Context{Tree: l, Node: "b", Host: "b", Now: 1000e9, Real: time.Unix(1000, 0), Window: time.Minute, Stuck: time.Hour}
		sum, up := x.Summary([]string{"r"}), map[string]string{"b": "up"}
		for _, p := range x.Overview(nil).Peers {
			up[p.Host] = map[bool]string{true: "up", false: "down"}[p.Alive]
		}
		state := make(map[string]string)
		for _, n := range sum.Nodes {
			state[n.Host] = n.State
		}
		var got []string
		for _, m := range sum.Resources[0].Members {
			rate := "-"
			if m.State != nil {
				rate = fmt.Sprint(m.State.WriteRate)
			}
			got = append(got, fmt.Sprintf("%s %s %s, primary=%v silent=%v rate=%s", m.Host, state[m.Host], up[m.Host], m.Primary, m.Silent, rate))
		}
		if got := strings.Join(got, "; "); got != c.want {
			t.Errorf("silent for %d s, designated %s:\n got %s\nwant %s", c.silence, c.designated, got, c.want)
		}
	}
}
