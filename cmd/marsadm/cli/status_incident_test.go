package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/status"
	"mars/internal/sys/linux"
	"mars/internal/testkit/treetext"
	"mars/symlinktree"
)

// twoSites returns hostc of a cluster with hosta and hostb in the east, and hostc and hostd in the west. The primaries
// of the resources take turns, and each has a replica in the other site: r0 runs on hosta, with a replica on hostc.
func twoSites(t *testing.T, resources int) *rig {
	r := newRig(t, "hostc")
	_, parts := treetext.ReadParts(t, "testdata/base/pair.txt")
	host := func(i int) string { return "host" + string(rune('a'+i%4)) }
	for i := range resources {
		res := fmt.Sprint("resource-r", i)
		r.put(strings.NewReplacer("resource-r0", res, "hosta", host(i), "hostb", host((i+2)^(i/4%2))).Replace(parts[0].Body))
		r.put(res + `/defaults/copies -> {"copies":2}`)
	}
	for i, site := range []string{"east", "east", "west", "west"} {
		r.put(fmt.Sprintf(`ips/ip-%[1]s -> 10.9.0.%[2]d
actual-%[1]s/buildtag -> x
actual-%[1]s/pool-p -> {"build":"x","kind":"dir","labels":{"disk":"ssd","site":%[3]q}}`, host(i), i+1, site))
	}
	return r
}

func silentFor(seconds int, hosts ...string) (links string) {
	for _, h := range hosts {
		links += fmt.Sprintf("actual-%s/time -> $NOW-%d\n", h, seconds)
	}
	return links
}

// handshakeTimesOut is what hostc publishes while the kernel of hosta accepts connections for a marsd that is frozen.
const handshakeTimesOut = `actual-hostc/msg-needed-connection-with-hosta -> $NOW-20 $NOW-20 no TLS handshake within 10s
actual-hostc/reason-needed-connection-with-hosta -> $NOW-20 $NOW-20 timed-out cause="no TLS handshake within 10s"
`

// eastWrote gives hosta 1 MiB of r0 that hostc lacks.
const eastWrote = `resource-r0/replay-hosta -> log-000000001-hosta,9437184,0
resource-r0/version-000000001-hosta -> 22222222222222222222222222222222,log-000000001-hosta,9437184:
`

// westTookOver makes hostc the primary of r0, with a log of that length.
func westTookOver(length int) string {
	return fmt.Sprintf(`resource-r0/primary -> hostc
resource-r0/defaults/home -> {"node":"hosta","holders":["hostc"]}
resource-r0/actual-hosta/is-primary -> 0
resource-r0/actual-hosta/is-copying -> 1
resource-r0/actual-hostc/is-primary -> 1
resource-r0/replay-hostc -> log-000000002-hostc,%[1]d,0
resource-r0/version-000000002-hostc -> %[2]s,log-000000002-hostc,%[1]d:%[3]s,log-000000001-hosta,8388608
`, length, strings.Repeat("3", 32), strings.Repeat("1", 32))
}

func TestStatusOfDeadSite(t *testing.T) {
	r := twoSites(t, 20)
	r.put(eastWrote + silentFor(35, "hosta", "hostb"))
	const want = `4 nodes, 20 resources: 1 critical problem

CRITICAL r0, r1, r4 and 7 more are down: site=east (hosta, hostb) has been
  unreachable for 35 s
  loss:   1.0 MiB of r0; writes since about 35 s ago are unknown here
  effect: if only the network has failed, site=east is still serving, so check
          that first
  action: marsadm failover --from site=east
`
	got := r.run("status").out
	if lines := strings.Split(got, "\n"); !strings.HasPrefix(got, want) || len(lines) > 24 || widest(lines) > pageWidth || strings.Count(got, "RESOURCE") != 1 {
		t.Errorf("got:\n%s\nwant one screen with one table of resources, after:\n%s", got, want)
	}
	if got := r.run("status", "r0").out; strings.Contains(got, "--from") || !strings.Contains(got, "failover r0") {
		t.Errorf("the advice for one resource:\n%s", got)
	}
}

func TestHealthyStatusNamesEachResource(t *testing.T) {
	got := twoSites(t, 20).ok("status").out
	t.Log("\n" + got)
	words := strings.Fields(strings.ReplaceAll(got, ",", ""))
	for i := range 20 {
		if name := fmt.Sprint("r", i); !slices.Contains(words, name) {
			t.Errorf("%s is missing", name)
		}
	}
	lines := strings.Split(got, "\n")
	if len(lines) > 24 || widest(lines) > pageWidth {
		t.Errorf("%d lines of up to %d columns, want one screen", len(lines), widest(lines))
	}
}

// The lost connections must not seem older than the silence of the site, however long the command takes.
func TestSlowStatusOfDeadSite(t *testing.T) {
	r := twoSites(t, 8)
	r.put(silentFor(35, "hosta", "hostb"))
	measured := status.Measured{Silent: map[string]status.Silence{}}
	for _, host := range []string{"hosta", "hostb"} {
		measured.Silent[host] = status.Silence{For: 35 * time.Second}
		r.put(fmt.Sprintf("actual-hostc/msg-needed-connection-with-%[1]s -> $NOW-33 $NOW-33 "+
			"connection to '%[1]s' (10.9.0.1) could not be established: connect: no route to host @-33", host))
	}
	synctest.Test(t, func(t *testing.T) {
		noted := control.NewAges(r.fs, r.root, r.node, r.env.Now).Links()
		for age := 40; age >= 0; age-- {
			time.Sleep(time.Second)
			must(t, noted.Note(at(fmt.Sprint("-", age))))
		}
		must(t, os.WriteFile(filepath.Join(r.root, symlinktree.DaemonLock), measured.Encode(linux.BootID(), linux.Uptime()), 0o600))
		fast := r.run("status").out
		r.env.DiskPresent = func(string) bool {
			time.Sleep(5 * time.Second)
			return true
		}
		began := time.Now()
		slow := r.run("status").out
		if took := time.Since(began); took < 20*time.Second {
			t.Fatalf("the command has taken only %v", took)
		}
		if slow != fast || !strings.Contains(slow, "action: marsadm failover --from site=east") {
			t.Errorf("got:\n%s\nwant the failover of the site, as in:\n%s", slow, fast)
		}
	})
}

func TestStatusOfIncidents(t *testing.T) {
	const drained = "defaults-hosta/drained -> 1\n"
	for _, c := range []struct {
		name, links string
		check       int
		says        string // parts, separated by |
	}{
		{"a short silence", silentFor(15, "hosta"), 1, "1 warning|failover --from hosta NODE"},
		{"a dead primary", silentFor(30, "hosta"), 2, "r0 is down: its primary hosta has been unreachable for 30 s loss: none known; writes since about 30 s"},
		{"a frozen primary", silentFor(30, "hosta") + handshakeTimesOut, 2, "r0 is down: its primary hosta|failover --from hosta NODE"},
		{"a limit of the resource", silentFor(30, "hosta") + "resource-r0/defaults/check-limits -> silent=20:600", 1, "1 warning"},
		{"a detached replica", silentFor(30, "hosta") + "resource-r0/todo-hostc/attach -> 0\nresource-r0/actual-hostc/is-attached -> 0", 2,
			"loss: an unknown amount of r0|marsadm up r0"},
		{"emergency mode", silentFor(30, "hosta") + "resource-r0/actual-hosta/has-emergency -> 1", 2, "loss: an unknown amount of r0"},
		{"nodes of two sites", silentFor(30, "hostb", "hostd"), 2, "1 critical problem C|r1, r3 have no complete copy on a running node action: ping"},
		{"cut off", silentFor(30, "hosta", "hostb", "hostd"), 2, "hostc reaches no other node|action: ping"},
		{"failed over", eastWrote + westTookOver(4096) + silentFor(70, "hosta"), 1, "1 warning|After the outage: marsadm failback hosta"},
		{"back", westTookOver(0), 0, "no problems NOTE hosta is back: 1 resource can fail back action: marsadm failback hosta NODE"},
		{"back with lost writes", eastWrote + westTookOver(4096), 2,
			"1 critical problem CRITICAL hosta is back: 1 resource has a split brain|1.0 MiB of r0|failback hosta --force NODE"},
		{"back with the only new writes", eastWrote + westTookOver(0), 2, "The action makes hosta primary|failback hosta NODE"},
		{"back and in use", eastWrote + westTookOver(4096) + "resource-r0/actual-hosta/is-primary -> 1\nresource-r0/actual-hosta/open-count -> 1", 2,
			"hosta is back: 1 resource has a split brain|before you add --force"},
		{"drained and dead", drained + westTookOver(0) + silentFor(3000, "hosta"), 0, "no problems NOTE hosta is drained|failback hosta"},
		{"drained and stopped", drained + westTookOver(0) + "actual-hosta/alive -> 0", 0, "no problems|drained, stopped"},
		{"drained, perhaps refused", drained + westTookOver(0), 0, "only after marsadm drain hosta has succeeded"},
		{"drained in part", drained, 0, "still primary of 1 resource|action: marsadm drain hosta"},
		{"drained in part and dead", drained + silentFor(30, "hosta"), 2, "failover --from hosta NODE"},
	} {
		r := twoSites(t, 4)
		r.put(c.links)
		out := r.run("status").out
		for want := range strings.SplitSeq(c.says, "|") {
			if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
				t.Errorf("%s: status lacks %q:\n%s", c.name, want, out)
			}
		}
		if res := r.run("check"); res.code != c.check {
			t.Errorf("%s: check exits with %d, want %d:\n%s", c.name, res.code, c.check, res.out)
		}
	}
}
