package cli

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
	"mars/internal/testkit/treetext"
)

// putMany creates 60 resources like r0 of a tree in testdata/base, without logs.
func putMany(t *testing.T, r *rig, base string) {
	_, parts := treetext.ReadParts(t, "testdata/base/"+base+".txt")
	all := ""
	for line := range strings.Lines(parts[0].Body + "\n") {
		if rest, of := strings.CutPrefix(line, "resource-r0/"); of && !strings.Contains(line, "/log-") {
			for i := range 60 {
				all += fmt.Sprintf("resource-r%d/%s", i, rest)
			}
		} else if !of {
			all += line
		}
	}
	r.put(all)
}

// safetyOf returns facts of a resource that runs on hosta.
func safetyOf(copies, loss, window, verified, archive string) status.Safety {
	f := func(text string) status.Fact { return status.Fact{State: status.FactGood, Text: text} }
	return status.Safety{Runs: f("hosta"), Copies: f(copies), Loss: f(loss), Past: f(window), Verify: f(verified), Archive: f(archive)}
}

// A row of several resources has the worst value of each column.
func TestSafetyRowsKeepWorst(t *testing.T) {
	var list []status.ResourceSummary
	for _, n := range []int64{2, 3, 1} {
		text, age := fmt.Sprint(n), float64(n)
		s := safetyOf("2 of 2", text, text, text, text)
		s.LossBytes, s.Past.Seconds, s.Verify.Seconds, s.Archive.Seconds = new(n<<20), &age, &age, &age
		s.Loss.Seconds = new(60 / age)
		list = append(list, status.ResourceSummary{Safety: s})
	}
	rows := new(page).safetyRows(list, true)
	if s := rows[0].Safety; len(rows) != 1 || s.Loss.Text != "60 s, 3.0 MiB" || s.Past.Text+s.Verify.Text+s.Archive.Text != "133" {
		t.Errorf("%d rows, the first with %+v", len(rows), s)
	}
}

// Resources also share a row if their copies are unreachable, or if their data at risk has only a duration.
func TestSafetyRowsWithoutStandby(t *testing.T) {
	var list []status.ResourceSummary
	for _, n := range []int64{2, 3, 1} {
		silent := safetyOf("1 of 2", size(n<<20), "", "", "")
		silent.SilentLossBytes = n << 20
		emergency := safetyOf("1 of 2", fmt.Sprint(n, " s"), "", "", "")
		emergency.Loss.Seconds = new(float64(n))
		list = append(list, status.ResourceSummary{Safety: silent}, status.ResourceSummary{Safety: emergency})
	}
	var got []string
	for _, row := range new(page).safetyRows(list, true) {
		got = append(got, row.Safety.Loss.Text)
	}
	if want := []string{"3.0 MiB", "3 s"}; !slices.Equal(got, want) {
		t.Errorf("the rows would lose %q, want %q", got, want)
	}
}

func TestStatusOfDeadNode(t *testing.T) {
	got := (&page{}).render(&status.Summary{Problems: []status.Problem{
		{Level: "CRITICAL", Condition: "primary-silent", SilentNode: "b", Resources: []string{"r1"}, Text: "no primary", Effect: "no device", Command: "ping b"},
		{Level: "WARNING", Condition: "copies-missing", SilentNode: "b", Resources: []string{"r0", "r1"}, Text: "1 of 2", Command: "add"}}})
	const want = `: 1 critical problem

CRITICAL r0, r1: the node b is unreachable
  action: ping b
  - r1: no primary
    effect: no device
  - r0, r1: 1 of 2
    action: add

`
	if !strings.Contains(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

// TestLongNames: the least important columns are left out to make room for long names.
func TestLongNames(t *testing.T) {
	rest, lag := int64(3<<20), 2.5
	fine := status.ReplicaState{DiskState: "OutDated[R]", ReplicationState: "Replaying", WriteRate: 1 << 20}
	sum := &status.Summary{Resources: []status.ResourceSummary{{Resource: "vm-mail-production-0815", Level: "OK", SizeBytes: 64 << 20, Members: []status.MemberSummary{
		{Host: "datacenter1-07", Primary: true, State: &fine}, {Host: "datacenter2-07", Lag: &lag, Rest: &rest, State: &fine}}}}}
	got := (&page{all: true}).render(sum)
	const want = `
RESOURCE                 PRIMARY         REPLICA         STATE
vm-mail-production-0815  datacenter1-07  datacenter2-07  2.5 s, 3.0 MiB behind
`
	if !strings.HasSuffix(got, want) {
		t.Errorf("got:\n%s\nwant:%s", got, want)
	}
}

// TestStatusOfManyResources: 60 resources fit on 24 lines of 80 columns.
func TestStatusOfManyResources(t *testing.T) {
	testutil.Long(t)
	r := newRig(t, "hosta")
	putMany(t, r, "three")
	r.put(`resource-r7/syncstatus-hostb -> 25165824 @-1
resource-r7/actual-hostb/is-syncing -> 1
resource-r7/actual-hostb/amount-sync_rate -> 10240
actual-hostc/time -> $NOW-3000`)
	res := r.run("status")
	t.Log("\n" + res.out)
	lines := strings.Split(strings.TrimSuffix(res.out, "\n"), "\n")
	if res.code != ExitDone || len(lines) > 24 {
		t.Errorf("exit %d, %d lines, want at most 24", res.code, len(lines))
	}
	for _, l := range lines {
		if utf8.RuneCountInString(l) > pageWidth {
			t.Errorf("wider than %d columns: %s", pageWidth, l)
		}
	}
}

// TestStatusOfManual: the output of marsadm status in docs/operate/STATUS.md is the real one.
func TestStatusOfManual(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/operate/STATUS.md")
	if err != nil {
		t.Fatal(err)
	}
	_, want, _ := strings.Cut(string(manual), "\n```\n")
	want, _, _ = strings.Cut(want, "```\n")

	gib := func(n int64) *int64 { n <<= 30; return &n }
	node := func(host string, primary int, free int64, version string) status.NodeSummary {
		return status.NodeSummary{Host: host, State: "alive", Primary: primary, Resources: 3, RestSpace: gib(free), TotalSpace: gib(80), Version: &version}
	}
	resource := func(name string, size, writes, rest int64, lag float64, sync status.ProgressReport) status.ResourceSummary {
		return status.ResourceSummary{Resource: name, Level: "OK", SizeBytes: size << 30, Members: []status.MemberSummary{
			{Host: "hosta", Primary: true, State: &status.ReplicaState{WriteRate: writes}}, {Host: "hostb", Lag: &lag, Rest: &rest, State: &status.ReplicaState{Sync: sync, DiskState: "UpToDate", ReplicationState: "Replaying"}}}}
	}
	left := 200.0
	sum := &status.Summary{Level: "WARNING", Nodes: []status.NodeSummary{node("hosta", 3, 76, "0.8.0"), node("hostb", 0, 71, "0.8.0")},
		Problems: []status.Problem{{Level: "WARNING", Resources: []string{"r2"}, Text: "hostb is syncing its disk, 12.500 GiB left, about 3 min at 64.000 MiB/s",
			Effect: "hostb cannot be promoted until it has finished. Watch that the remaining amount shrinks", Command: "marsadm view --watch r2", On: "hostb"}},
		Resources: []status.ResourceSummary{
			resource("r2", 20, 0, 0, 0, status.ProgressReport{Size: 200, Rest: 124, Remaining: &left}),
			resource("r0", 64, 5347737, 14<<20, 2.6, status.ProgressReport{}),
			resource("r1", 10, 0, 0, 0, status.ProgressReport{})}}
	sum.Resources[0].Level = "WARNING"
	sum.Resources[0].Safety = safetyOf("1 of 2", "no standby", "none", "never", "none")
	sum.Resources[1].Safety = safetyOf("2 of 2", "1 s, 2.0 MiB", "7 days", "8 h ago", "6 s old")
	sum.Resources[2].Safety = safetyOf("2 of 2", "none known", "24 h", "8 h ago", "none")
	p := page{node: "hosta", width: 100}
	if got := p.render(sum); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestStatusHasEachAction(t *testing.T) {
	sum := &status.Summary{}
	for i := range 2 * manyProblems {
		sum.Problems = append(sum.Problems, status.Problem{Level: "WARNING", Command: fmt.Sprint("marsadm up r", i)})
	}
	if got := new(page).render(sum); strings.Count(got, "action: ") != len(sum.Problems) {
		t.Errorf("actions are missing:\n%s", got)
	}
}

func TestStatusOfSmallSpaceOnPeer(t *testing.T) {
	roomy := schema.Room{Bytes: 1 << 30, Total: 1100 << 20}
	short := roomy
	short.Short = true
	for _, c := range []struct {
		freeGiB, totalGiB int
		room              schema.Room
		want              string
	}{
		{0, 1, roomy, "at least 448 MiB free"},
		{0, 0, roomy, "at least 448 MiB free"},
		{0, 1, short, "less than 1 GiB free"},
		{0, 80, roomy, "less than 1 GiB free"},
		{71, 80, roomy, "71 GiB of 80 GiB free"},
	} {
		r := currentPair(t, "hosta")
		path, room := schema.LogRoom.Of("hostb").To(c.room)
		r.put(path + " -> " + room)
		r.put(fmt.Sprintf("actual-hostb/rest-space -> %d\nactual-hostb/total-space -> %d", c.freeGiB, c.totalGiB))
		if out := r.run("status").out; !strings.Contains(out, c.want) {
			t.Errorf("%+v:\n%s", c, out)
		}
	}
}
