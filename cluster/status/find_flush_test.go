package status

import (
	"slices"
	"strings"
	"testing"
)

// flushFindings returns the findings of node in a cluster whose primary is a. members are as for splitCluster. changes
// are links of the resource, or of the root if they begin with a slash, as PATH=VALUE.
func flushFindings(node string, members []string, changes ...string) []Finding {
	c := splitCluster(node, "a", members)
	for _, change := range changes {
		path, value, _ := strings.Cut(change, "=")
		path, root := strings.CutPrefix(path, "/")
		if !root {
			path = "resource-r/" + path
		}
		c.Tree.(listedLinks).links[path] = value
	}
	return c.Findings(c.Report(node))
}

func flushFinding(list []Finding) Finding {
	if i := slices.IndexFunc(list, func(f Finding) bool { return strings.HasPrefix(f.Name, "flush-") }); i >= 0 {
		return list[i]
	}
	return Finding{}
}

const (
	flushQueued  = "actual-a/sync-waiting=1"
	flushOverdue = "actual-a/msg-" + waitingMessage + "=990.000000000 990.000000000 FLUSH is not answered"
)

// Each running member names the cause and the action: with a warning at first, and as critical once a FLUSH waits.
func TestFlushCauses(t *testing.T) {
	const async = "marsadm set-sync-mode r async"
	for _, c := range []struct{ name, b, changes, cause, action string }{
		{"left", "", "", "the resource has only 1", "on a: " + async},
		{"stopped", "b 1a100", "/actual-b/alive=0", "marsd on b is stopped", "on b: systemctl start marsd"},
		{"revoked", "b 1a100", "/todo-global/key-b=revoked," + strings.Repeat("a", 52), "the key of b is revoked", async},
		{"dead", "b 1a100 dead", "", "b is unreachable", "ping 10.0.0.1"},
		{"down", "b 1a100", "todo-b/attach=0 todo-b/connect=0 actual-b/is-attached=0", "the disk of b is detached", "on b: marsadm up r"},
		{"paused", "b 1a100", "todo-b/connect=0", "fetching is paused on b", "on b: marsadm resume-fetch r"},
		{"disk not open", "b 1a100", "actual-b/is-attached=0", "marsd on b has not opened its disk", "on a: marsadm view --watch r"},
		{"reinstalled", "b 1a100", "actual-b/unconfirmed=1", "the disk of b is not a replica", async},
		{"diverged", "b 1a50 2b10", "", "b is in a split brain with a", async},
		{"diverged and paused", "b 1a50 2b10", "todo-b/connect=0", "b is in a split brain with a", async},
		{"syncing", "b 1a100 syncing", "", "b has not finished syncing", async},
		{"sync paused", "b 1a100 syncing", "todo-b/sync=0", "syncing is paused on b", "on b: marsadm resume-sync r"},
		{"no space", "b 1a100", "/actual-b/emergency=3", "b has no space for logs", async},
	} {
		t.Run(c.name, func(t *testing.T) {
			members, nodes := []string{"a 1a100", "c 1a100"}, []string{"a", "c"}
			if c.b != "" {
				members = append(members, c.b)
			}
			if c.b != "" && c.name != "stopped" && c.name != "dead" {
				nodes = append(nodes, "b")
			}
			for _, node := range nodes {
				for severity, state := range map[Severity][]string{Warning: nil, Critical: {flushQueued, flushOverdue}} {
					list := flushFindings(node, members, slices.Concat(strings.Fields(c.changes), state, []string{"sync-mode=sync,2"})...)
					f := flushFinding(list)
					if f.Severity != severity || !strings.HasSuffix(f.Problem, "but "+c.cause) || !strings.HasSuffix(f.Command(""), c.action) || !strings.Contains(f.Effect+f.Action, async) {
						t.Errorf("%s finds %+v, want %v, %q and %q", node, f, severity, c.cause, c.action)
					}
					if slices.ContainsFunc(list, func(f Finding) bool { return f.Name == "message" }) {
						t.Errorf("%s repeats the message of marsd: %+v", node, list)
					}
				}
			}
		})
	}
}

func TestFlushConditions(t *testing.T) {
	const paused = "todo-b/connect=0"
	const inForce = "actual-a/sync-mode=sync,2"
	sound, dead := []string{"a 1a100", "b 1a100", "c 1a100"}, []string{"a 1a100", "b 1a100 dead", "c 1a100"}
	for _, c := range []struct {
		name, node       string
		members, changes []string
		condition, cause string
	}{
		{"no mode", "a", dead, nil, "", ""},
		{"async", "a", dead, []string{"sync-mode=async", "actual-a/sync-mode=sync,2"}, "", ""},
		{"enough members are left", "a", dead, []string{"sync-mode=sync,1"}, "", ""},
		{"a short wait is normal", "a", sound, []string{"sync-mode=sync,2", inForce, flushQueued}, "", ""},
		{"paused replay", "a", sound, []string{"sync-mode=sync,2", "todo-b/allow-replay=0"}, "", ""},
		{"near ends the wait itself", "a", dead, []string{"sync-mode=near,2,100", flushQueued}, "", ""},
		{"the wait has ended", "a", sound, []string{"sync-mode=sync,2", inForce, "actual-a/msg-" + waitingMessage + "=OK"}, "", ""},
		{"silent primary", "b", []string{"a 1a100 dead", "b 1a100"}, []string{"sync-mode=sync,2", flushQueued, flushOverdue}, "", ""},
		{"long wait in near", "c", dead, []string{"sync-mode=near,2,60000", flushOverdue}, "flush-waits", "b is unreachable"},
		{"hopeless wait", "c", sound, []string{"sync-mode=sync,2", paused, flushQueued}, "flush-waits", "fetching is paused on b"},
		{"silent for the primary", "a", dead, []string{"sync-mode=sync,2", flushQueued}, "flush-waits", "b is unreachable"},
		{"perhaps silent only for c", "c", dead, []string{"sync-mode=sync,2", flushQueued}, "flush-will-wait", "b is unreachable"},
		{"slow member", "a", []string{"a 1a100", "b 1a50", "c 1a100"}, []string{"sync-mode=sync,2", flushOverdue}, "flush-waits", "but b has not confirmed the log"},
		{"no known cause", "b", sound[:2], []string{"sync-mode=sync,1", flushOverdue}, "flush-waits", "b has not confirmed the log"},
		{"two causes", "a", dead, []string{"sync-mode=sync,1", "todo-c/attach=0"}, "flush-will-wait", "b is unreachable; the disk of c is detached"},
		{"last member has left", "a", sound[:1], []string{"sync-mode=sync,1"}, "flush-will-wait", "the resource has no other member"},
		{"broken link", "a", dead, []string{"sync-mode=x", "actual-a/sync-mode=sync,2"}, "flush-will-wait", "b is unreachable"},
		{"former primary", "a", sound[:2], []string{"sync-mode=sync,1", "primary=b", "actual-b/is-primary=1", flushQueued}, "flush-waits", "b is also primary"},
	} {
		if f := flushFinding(flushFindings(c.node, c.members, c.changes...)); f.Name != c.condition || !strings.HasSuffix(f.Problem, c.cause) {
			t.Errorf("%s: %s finds %+v, want %q with %q", c.name, c.node, f, c.condition, c.cause)
		}
	}
}

// Requests that wait for members are not blamed on the disk.
func TestFlushExplainsHangingRequests(t *testing.T) {
	members, hanging := []string{"a 1a100"}, []string{"actual-a/if-flying=1", "actual-a/if-completion-stamp=900.000000000"}
	if list := flushFindings("a", members, hanging...); list[0].Name != "device-hangs" {
		t.Errorf("without a sync mode: %+v", list)
	}
	if list := flushFindings("a", members, append(hanging, "sync-mode=sync,1", flushQueued)...); len(list) != 1 || list[0].Name != "flush-waits" {
		t.Errorf("with a waiting FLUSH: %+v", list)
	}
}

// A primary that is not designated ignores a change of the mode, so it has to take the role back first.
func TestFlushAfterFailedHandover(t *testing.T) {
	f := flushFinding(flushFindings("a", []string{"a 1a100", "b 1a100 dead"}, "sync-mode=sync,1", "primary=b", flushQueued))
	if want := "on a: marsadm failover r; marsadm set-sync-mode r async"; !strings.HasSuffix(f.Effect, want) {
		t.Errorf("a finds %+v, want the advice %q", f, want)
	}
}
