package web

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"mars/cluster/status"
	"mars/internal/sys/lists"
	"mars/internal/testkit/memtree"
	"mars/symlinktree"
)

// healthyLinks returns resources of hosta, hostb and hostc at second 1000000, as lines PATH -> VALUE. hosta is primary.
func healthyLinks(t *testing.T, resources ...string) string {
	t.Helper()
	text, err := os.ReadFile("../../marsadm/cli/testdata/base/three.txt")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(lists.Map(resources, func(res string) string {
		return strings.NewReplacer("resource-r0/", "resource-"+res+"/", "$NOW", "1000000.000000000", "$DIR", "/dev").Replace(string(text))
	}), "\n") + "\n"
}

// summaryOn returns what node derives from links.
func summaryOn(node, links string) *status.Summary {
	c := contextOn(node, links)
	return c.Summary(status.Resources(c.Tree))
}

// contextOn returns the context of node. A later line replaces an earlier one, and the value - removes a link.
func contextOn(node, links string) *status.Context {
	tree := memtree.Tree{}
	for line := range strings.Lines(links) {
		if path, value, ok := strings.Cut(strings.TrimSpace(line), " -> "); value == "-" {
			delete(tree, path)
		} else if ok {
			tree[path] = value
		}
	}
	c := &status.Context{Tree: tree, Node: node, Host: node, Now: 1e15, Real: time.Unix(1e6, 0), Window: status.DefaultWindow}
	c.LinkAge = func(stamp, now symlinktree.Stamp) time.Duration {
		if e, _ := tree.Entry("uuid"); stamp == e.Stamp { // all links have just been written
			return 0
		}
		return time.Duration(now - stamp)
	}
	return c
}

func dead(host string) string { return "actual-" + host + "/time -> 999000.000000000\n" }

const (
	outsider = "ips/ip-hostd -> 10.9.0.4\nactual-hostd/time -> 1000000.000000000\n"
	backupC  = "todo-global/backup-hostc -> r0\n"
)

// ofR0 returns links of r0.
func ofR0(links ...string) string {
	return "resource-r0/" + strings.Join(links, "\nresource-r0/") + "\n"
}

// holds returns the links of a member that has some MiB of the first log.
func holds(host string, mib int) string {
	at := fmt.Sprint("log-000000001-hosta,", mib<<20)
	return ofR0("replay-"+host+" -> "+at+",0", "version-000000001-"+host+" -> "+strings.Repeat("1", 32)+","+at+":")
}

// The row of a resource has a tick only if a copy is known that can be promoted.
func TestSafetyOfTrees(t *testing.T) {
	const plain = " | none | never | none"
	const equal = " -> 900000000000000,equal,900000000000000,0,,0,0,0,0,,,"
	verified := ofR0("verify-run -> 900000000000000,compare,hosta,done,900000000000000,900000000000000,1,log-000000001-hosta,4096,",
		"verified-hosta"+equal, "verified-hostb"+equal)
	snapshot := ofR0(`actual-hostb/snapshot-s -> {"at":"log-000000001-hosta,0","time":989200000000000}`)
	archive := ofR0(`actual-hostb/archive -> {"target":"/a","keep":900000,"oldest":740800000000000,"from":740800000000000,"to":999990000000000}`)
	rotated := ofR0("maxnr -> 2", "replay-hosta -> log-000000002-hosta,4096,0", "version-000000002-hosta -> "+strings.Repeat("2", 32)+
		",log-000000002-hosta,4096:"+strings.Repeat("1", 32)+",log-000000001-hosta,8388608")
	failedOver := backupC + dead("hosta") + ofR0("primary -> hostb", "actual-hostb/is-primary -> 1", "maxnr -> 2",
		"replay-hostb -> log-000000002-hostb,3145728,0", "version-000000002-hostb -> "+strings.Repeat("2", 32)+
			",log-000000002-hostb,3145728:"+strings.Repeat("1", 32)+",log-000000001-hosta,8388608")
	for _, c := range []struct{ name, links, want string }{
		{"healthy", "", "fine: hosta | 3 of 3 | none known" + plain},
		{"the best copy counts", holds("hostb", 2) + holds("hostc", 5), "fine: hosta | 3 of 3 | 3.0 MiB" + plain},
		{"a silent copy does not", holds("hostb", 2) + dead("hostc"), "degraded: hosta | 2 of 3 | 6.0 MiB" + plain},
		{"a backup node does not", holds("hostb", 2) + backupC, "fine: hosta | 2 of 2 | 6.0 MiB" + plain},
		{"fetched and not replayed", rotated + ofR0("actual-hostc/fetched -> log-000000002-hosta,3072"), "fine: hosta | 3 of 3 | 1.0 KiB" + plain},
		{"dead primary", dead("hosta"), "down: unknown | 2 of 3 | unknown" + plain},
		{"dead replicas", dead("hostb") + dead("hostc"), "degraded: hosta | 1 of 3 | no standby" + plain},
		{"writes since their death", dead("hostb") + dead("hostc") + rotated, "degraded: hosta | 1 of 3 | 4.0 KiB" + plain},
		{"writes since a failover", failedOver, "degraded: hostb | 1 of 2 | 3.0 MiB" + plain},
		{"the old primary has all of its log", failedOver + holds("hosta", 6), "degraded: hostb | 1 of 2 | 3.0 MiB" + plain},
		{"dead during a full sync", backupC + dead("hostb") + rotated + ofR0("syncstatus-hostb -> 0"), "degraded: hosta | 1 of 2 | no standby" + plain},
		{"short silence", "actual-hosta/time -> 999990.000000000", "down: unknown | 2 of 3 | unknown" + plain},
		{"emergency mode", ofR0("actual-hosta/has-emergency -> 1"), "critical: hosta | 3 of 3 | new writes" + plain},
		{"full sync", backupC + ofR0("syncstatus-hostb -> 0"), "degraded: hosta | 1 of 2 | no standby" + plain},
		{"one copy", ofR0("data-hostb -> -", "data-hostc -> -"), "warning: hosta | 1 of 1 | all data" + plain},
		{"more wanted", ofR0(`defaults/copies -> {"copies":4}`), "degraded: hosta | 3 of 4 | none known" + plain},
		{"snapshot", snapshot, "fine: hosta | 3 of 3 | none known | 3 h | never | none"},
		{"snapshot on a dead node", snapshot + dead("hostb"), "degraded: hosta | 2 of 3 | none known | unknown | never | none"},
		{"archive", snapshot + archive, "fine: hosta | 3 of 3 | none known | 3 days | never | 10 s old"},
		{"verified in part", verified, "fine: hosta | 3 of 3 | none known | none | 2 of 3 | none"},
		{"verified", verified + ofR0("verified-hostc"+equal), "fine: hosta | 3 of 3 | none known | none | 27 h ago | none"},
		{"no news", dead("hostd"), "unknown: unknown" + strings.Repeat(" | unknown", 5)},
	} {
		sum := summaryOn("hostd", healthyLinks(t, "r0")+outsider+c.links)
		r := resourceTable(sum, nil).Rows[0]
		texts := lists.Map(r.Cells[:len(status.FactHeadings())], func(c cell) string { return c.Text })
		if got := string(r.Badge) + ": " + strings.Join(texts, " | "); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s\n%+v", c.name, got, c.want, sum.Problems)
		}
	}
}

func wantWords(t *testing.T, sum *status.Summary, path string, texts ...string) {
	t.Helper()
	got := words(pageOf(t, sum).get(path).Body.String())
	for _, want := range texts {
		if !strings.Contains(got, want) {
			t.Errorf("%s lacks %q: %s", path, want, got)
		}
	}
}

// A dead node is one problem on members and on other nodes. A problem with another cause stays apart.
func TestDeadNodeIsOneProblem(t *testing.T) {
	links := healthyLinks(t, "r0", "r1") + outsider + dead("hosta")
	for _, node := range []string{"hostb", "hostd"} {
		sum := summaryOn(node, links+ofR0(`defaults/copies -> {"copies":3}`))
		if len(sum.Problems) != 2 {
			t.Errorf("%s has %+v, want an entry for each condition", node, sum.Problems)
		}
		wantWords(t, sum, "/", "1 problem 2 resources", "r0, r1 are down: their primary hosta has been unreachable for 16 min data at risk none known",
			"action marsadm failover --from hosta Details",
			"marsadm failover r0,r1", "only 2 of 3 copies are healthy")
		wantWords(t, summaryOn(node, links+ofR0(`defaults/copies -> {"copies":4}`)), "/", "2 problems")
	}
}

func TestPageTables(t *testing.T) {
	const pool = `/pool-fast -> {"build":"x","kind":"dir","limit":2097152,"free":1048576,"backing":1048576}` + "\n"
	links := healthyLinks(t, "r0") + outsider + dead("hostd") + backupC + ofR0("syncstatus-hostb -> 33554432") +
		"actual-hostc/last-copies -> old\n"
	for _, host := range []string{"hosta", "hostd"} {
		links += "actual-" + host + "/buildtag -> x\nactual-" + host + pool
	}
	sum := summaryOn("hosta", links)
	wantWords(t, sum, "/", "fast hosta dir 0 1.0 MiB of 2.0 MiB free", "fast hostd unreachable dir 0 unknown",
		"r0 sync hostb 50 % are copied", "hostc backup node", "r0 hostc up to date none", "old hostc marsadm timeline old")
	wantWords(t, sum, "/?resource=r0", "Copies 1 of 2 hosta: healthy, hostb: syncing")
}

// The node with a last copy does not show the former members, whose links it still has.
func TestPageOfLastCopy(t *testing.T) {
	links := healthyLinks(t, "r0") + "actual-hosta/last-copies -> r0\n" + ofR0("local-hosta/protected -> 1", "local-hosta/last-copy -> 1")
	wantWords(t, summaryOn("hosta", links), "/", "r0 deleted last copy - none", "hostb no replicas")
}

func TestLossPrefersCopyThatFetches(t *testing.T) {
	for _, paused := range []string{"hostb", "hostc"} {
		sum := summaryOn("hostd", healthyLinks(t, "r0")+outsider+ofR0("todo-"+paused+"/connect -> 0"))
		if loss := sum.Resources[0].Safety.Loss; loss.State != status.FactGood {
			t.Errorf("%s is paused: %+v", paused, loss)
		}
	}
}

// A program must not take the amount that an unreachable copy lacks for that of a copy that can be promoted.
func TestLossOfSilentCopies(t *testing.T) {
	sum := summaryOn("hosta", healthyLinks(t, "r0")+holds("hostb", 2)+holds("hostc", 5)+dead("hostb")+dead("hostc"))
	s := sum.Resources[0].Safety
	if s.SilentLossBytes != 3<<20 || s.LossBytes != nil || s.Loss.State != status.FactUnknown {
		t.Errorf("got %+v, want the 3 MiB that hostc lacks, and no known loss", s)
	}
	wantWords(t, sum, "/", "Resource Runs on Copies Would lose Past Verified Archive", "1 of 3 3.0 MiB")
}

func TestTextOfOneResourceIsExample(t *testing.T) {
	for text, want := range map[string]string{"db has 1 copy": "for example, db has 1 copy", "dbhost is silent": "dbhost is silent"} {
		if got := newProblem(status.Problem{Resources: []string{"db", "vm"}, Text: text}).Text; got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestPageShowsNoRoundedSpaceAsFull(t *testing.T) {
	render := func(freeGiB string) string {
		links := healthyLinks(t, "r0") + "actual-hostb/total-space -> 1\nactual-hostb/rest-space -> " + freeGiB
		return pageOf(t, summaryOn("hosta", links)).get("/").Body.String()
	}
	if page := render("0"); !strings.Contains(page, "less than 1 GiB free for logs</p>\n") {
		t.Errorf("want a bound without a bar: %s", page)
	}
	if page := render("1"); !strings.Contains(page, "1.0 GiB free for logs</p><") {
		t.Errorf("want an amount with a bar: %s", page)
	}
}
