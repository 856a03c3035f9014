//go:build e2e

package released

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestReleasedOutput: on the trees of the previous release, today's marsadm prints the same JSON and the same views as
// that version.
func TestReleasedOutput(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	old, offered := rig.ReleasedBin(t, rig.PreviousRelease), releasedInterface(t)
	x := troubledCluster(t, old)
	for _, n := range x.Nodes {
		for _, d := range lasting(func() []difference {
			before, today, after := output(n, old, offered), output(n, rig.Bin, offered), output(n, old, offered)
			return compareValues(before, today, after)
		}) {
			t.Errorf("%s: %v", n.Name, d)
		}
	}
}

// lasting returns the differences that appear in each of several comparisons. Others come from the running daemons.
func lasting(compare func() []difference) []difference {
	const repetitions = 2
	list := compare()
	for i := 0; i < repetitions && len(list) > 0; i++ {
		again := compare()
		list = slices.DeleteFunc(list, func(d difference) bool {
			return !slices.ContainsFunc(again, func(e difference) bool { return e.path == d.path })
		})
	}
	return list
}

// comparedResources are named after their states. In "split" two members lose against the third, and in "forks" each of
// the three has writes of its own.
var comparedResources = []string{"healthy", "lagging", "split", "forks"}

// troubledCluster lets the programs in a directory create comparedResources on three nodes.
func troubledCluster(t *testing.T, programs string) *rig.Cluster {
	x := rig.NewCluster(t, 3, rig.Apart(), rig.WithArgs("--retry-max", "500ms", "--writeback-age", "300ms"))
	a, b, c := x.Nodes[0], x.Nodes[1], x.Nodes[2]
	for _, n := range x.Nodes {
		n.Bin = programs
	}
	x.Form()
	for _, res := range comparedResources {
		a.Adm("create-resource", res, a.Disk(res, 2*rig.MiB))
	}
	for _, n := range []*rig.Node{b, c} {
		for _, res := range comparedResources {
			n.WaitFor("knows the primary of "+res, func() bool { return n.Link("resource-"+res+"/actual-hosta/is-primary") == "1" })
			n.Adm("join-resource", res, n.Disk(res, 2*rig.MiB))
		}
	}
	write := func(n *rig.Node, res string, count int) {
		n.Adm("--timeout=60", "wait-resource", res, "is-device")
		for range count {
			write(x, n, res, n.Name, map[string]string{})
		}
	}
	follows := func(n *rig.Node, res string) {
		n.WaitFor("has replayed the log of "+res, func() bool {
			size, err := rig.LogLength(filepath.Join(a.Root(), "resource-"+res, "log-000000001-hosta"))
			return err == nil && n.Link("resource-"+res+"/replay-"+n.Name) == fmt.Sprintf("log-000000001-hosta,%d,0", size) &&
				n.View("is-consistent", res) == "1"
		})
	}
	for _, res := range comparedResources {
		write(a, res, 1)
		follows(b, res)
		follows(c, res)
	}
	b.Adm("pause-replay", "lagging")
	b.PauseFetchOf("forks")
	c.PauseFetchOf("lagging", "split", "forks")
	for _, res := range comparedResources[1:] {
		write(a, res, 3)
	}
	follows(b, "split")
	for i, f := range []struct {
		n   *rig.Node
		res string
	}{{b, "forks"}, {c, "forks"}, {c, "split"}} {
		f.n.Adm("primary", "--force", f.res)
		write(f.n, f.res, 4+i)
		for _, n := range x.Nodes {
			n.WaitFor("knows the new primary", func() bool { return n.Link("resource-"+f.res+"/primary") == f.n.Name })
		}
	}
	b.Adm("resume-fetch", "forks")
	c.Adm("resume-fetch", "split,forks")
	for _, n := range x.Nodes {
		n.WaitFor("has the final positions and roles of all members", func() bool { return hasFinalState(n) })
	}
	return x
}

// hasFinalState reports whether the members of comparedResources have taken their roles, written their logs back and
// become idle, and the node knows that.
func hasFinalState(n *rig.Node) bool {
	for _, res := range comparedResources {
		dir := "resource-" + res + "/"
		rates, _ := filepath.Glob(filepath.Join(n.Root(), dir, "actual-*", "*_rate"))
		if slices.ContainsFunc(rates, func(link string) bool { rate, _ := os.Readlink(link); return rate != "0" }) {
			return false
		}
		for _, m := range n.Cluster.Nodes {
			position, primary := n.Link(dir+"replay-"+m.Name), n.Link(dir+"actual-"+m.Name+"/is-primary") == "1"
			if position != m.Link(dir+"replay-"+m.Name) || primary != (n.Link(dir+"primary") == m.Name) {
				return false
			}
			if log, _, _ := strings.Cut(position, ","); strings.HasSuffix(log, m.Name) {
				size, err := rig.LogLength(filepath.Join(m.Root(), dir, log))
				if err != nil || position != fmt.Sprintf("%s,%d,0", log, size) {
					return false
				}
			}
		}
	}
	return n.View("is-split-brain", "split") == "1" && n.View("is-split-brain", "forks") == "1"
}

// scriptInterface is what a version offers to scripts.
type scriptInterface struct {
	commands  []string
	documents map[string]bool   // names of its JSON documents
	views     map[string]string // the JSON key of each view
}

// releasedInterface reads the list that TestReleasedInterface has recorded for the previous release.
func releasedInterface(t testing.TB) scriptInterface {
	s := scriptInterface{documents: map[string]bool{}, views: map[string]string{}}
	for line := range strings.Lines(string(rig.ReadFile(t, "../../cmd/marsadm/cli/testdata/released.txt"))) {
		switch f := strings.Fields(line); f[0] {
		case "json":
			s.documents[f[1]] = true
		case "view":
			s.views[f[1]] = f[2]
		case "command":
			s.commands = append(s.commands, f[1])
		}
	}
	return s
}

// viewArguments has the argument of each view that needs one.
var viewArguments = map[string]string{"does": "replay", "todo": "attach", "errno-text": "-5", "get-msg": "err-splitbrain-detected"}

// output returns what the marsadm in a directory prints on the node, for all documents and views that a version offers.
func output(n *rig.Node, programs string, offered scriptInterface) values {
	n.T.Helper()
	defer func(former string) { n.Bin = former }(n.Bin)
	n.Bin = programs
	v, all := values{}, strings.Join(comparedResources, ",")
	options := []string{"--window=3600"}
	limits := []string{"--check-used=100:100", "--check-free=1:0", "--check-silent=3600:3600", "--check-lag=3600:3600"}
	document := func(name string, args ...string) {
		out, _, _ := n.Try(slices.Concat(options, limits, []string{"--json"}, args)...)
		v.addJSON(n.T, name, out)
	}
	for _, args := range [][]string{{"view", all}, {"check", all}, {"tree"}, {"history", all},
		{"snapshot-list", all}, {"log-dump", filepath.Join(n.Root(), "resource-healthy", "log-000000001-hosta")}} {
		if offered.documents[args[0]] {
			document(args[0], args...)
		}
	}
	for _, res := range comparedResources {
		document("why["+res+"]", "why", res)
		if offered.documents["status"] {
			document("status["+res+"]", "status", res)
		}
	}
	if offered.documents["result"] {
		document("result", "verify", "unknown")
	}

	// One marsadm evaluates all views. One view of each type also runs as a command, on the node that lags.
	const mark = "@@"
	macro, asCommand := "", map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(offered.views)) {
		macro += mark + name + mark + "%{res}" + mark + "%" + name + "{" + viewArguments[name] + "}"
		if key := offered.views[name]; !asCommand[key] && n.Name == "hostb" {
			asCommand[key] = true
			document("view-"+name, "view-"+name, all)
		}
	}
	parts := strings.Split(n.Adm(append(options, "view", all, "--macro="+macro+mark+mark+mark)...), mark)[1:]
	for part := range slices.Chunk(parts, 3) {
		name, res, text := part[0], part[1], strings.TrimSpace(part[2])
		if name == "ocf-state" {
			text, _, _ = strings.Cut(text, "reason=") // text for people
		}
		path := "%" + name + "[" + res + "]." + offered.views[name]
		if number, err := strconv.ParseFloat(text, 64); err == nil {
			v[path] = number
		} else if name != "" && text != "" {
			v[path] = text
		} else if name != "" {
			v[path] = nil
		}
	}
	return v
}
