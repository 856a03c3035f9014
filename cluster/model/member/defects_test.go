package member_test

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"mars/cluster/model/member"
	"mars/internal/storage/extent"
	"mars/internal/sys/lists"
)

func defectsOf(s member.State) []member.Defect { return lists.Filter(member.Defects(), s.Has) }

// Each cause gives its defect to one member, and no other defect to any.
func TestDefects(t *testing.T) {
	for _, d := range member.Defects() {
		cause, known := causes[d]
		if !known {
			if d != member.Stopping {
				t.Errorf("%v has no entry in causes, so no test covers its row", d)
			}
			continue
		}
		c := newCluster()
		cause.write(c, "b")
		for _, s := range c.members().Others("") {
			var want []member.Defect
			if s.Host == "b" {
				want = slices.Sorted(slices.Values(append([]member.Defect{d}, cause.also...)))
			}
			if got := defectsOf(s); !slices.Equal(got, want) {
				t.Errorf("with the cause of %v on b, %s has the defects %v, want %v", d, s.Host, got, want)
			}
		}
	}
}

func TestTableIsCoherent(t *testing.T) {
	if n := len(member.Defects()); n > 64 {
		t.Fatalf("%d defects do not fit into a Rank", n)
	}
	for _, d := range member.Defects() {
		if d.On(member.Primary) == member.Forbids && d.On(member.Standby) != member.Forbids {
			t.Errorf("%v forbids a promotion, but not an automatic one", d)
		}
		if d.On(member.Primary) != member.None && d.On(member.Standby) == member.None {
			t.Errorf("automatic failover ignores %v, which a manual one avoids", d)
		}
	}
}

func TestDiskState(t *testing.T) {
	for _, test := range []struct {
		name     string
		links    []string
		want     member.DiskState
		unsynced string
	}{
		{"no resync", nil, member.Consistent, ""},
		{"half copied", []string{"syncstatus-b", "2048"}, member.Copying, "2048 of 8192 bytes"},
		{"no cursor", []string{"syncstatus-b", ""}, member.Copying, "0 of 8192 bytes"},
		{"before the sync end", []string{"syncpos-b", "log-000000003-a,901,0"}, member.Replaying, "has to reach the sync end"},
		{"before the end of its dirty zone", []string{"syncpos-b", "log-000000003-a,900,1"}, member.Replaying, "log-000000003-a,901,0"},
		{"at the sync end", []string{"syncpos-b", "log-000000003-a,900,0"}, member.Consistent, ""},
		{"broken sync end", []string{"syncpos-b", "soon"}, member.Replaying, "cannot be read"},
		{"no position", []string{"replay-b", ""}, member.Unpositioned, ""},
		{"no position after a resync", []string{"replay-b", "", "syncpos-b", "log-000000003-a,0,0"}, member.Replaying, "not consistent yet"},
	} {
		c := newCluster()
		c.put(test.links...)
		s := c.members().State("b")
		if got := s.Disk(); got != test.want {
			t.Errorf("%s: the disk state is %d, want %d", test.name, got, test.want)
		}
		err := s.Unsynced()
		if (err == nil) != (test.unsynced == "") || !strings.Contains(fmt.Sprint(err), test.unsynced) {
			t.Errorf("%s: Unsynced returns %v, want %q", test.name, err, test.unsynced)
		}
	}
}

func TestGivenOverrulesLinks(t *testing.T) {
	c := newCluster()
	causes[member.Closed].write(c, "b")
	s := c.members().State("b")
	if why := s.Why(member.Standby, member.Forbids); why != "its disk is closed" {
		t.Errorf("by the links, b is no standby because %q", why)
	}
	if open := s.Given(member.Closed, false); !open.Allows(member.Standby) {
		t.Errorf("with an open disk, b has the defects %v", defectsOf(open))
	}
	if why := s.Given(member.LacksVolumes, true).Why(member.Standby, member.Forbids); why != "it lacks a volume" {
		t.Errorf("a defect that the links do not show is explained as %q", why)
	}
}

func TestWrongIn(t *testing.T) {
	c := newCluster()
	causes[member.WrongContent].write(c, "b")
	causes[member.Unreadable].write(c, "c")
	found, elsewhere := extent.Range{Off: 1024, Len: 1}, extent.Range{Off: 1536, Len: 512}
	if b := c.members().State("b"); !b.WrongIn(found) || b.WrongIn(elsewhere) {
		t.Errorf("b is wrong in the range of the scrub: %t, and after it: %t", b.WrongIn(found), b.WrongIn(elsewhere))
	}
	if c.members().State("c").WrongIn(found) {
		t.Error("an unreadable sector counts as wrong content, although it gives an error")
	}
}

var update = flag.Bool("update", false, "write the table of the defects into the manual")

const manualPage = "../../../docs/reference/DEFECTS.md"

func TestManualHasTable(t *testing.T) {
	words := map[member.Effect]string{member.None: "yes", member.Demotes: "later", member.NeedsDecision: "by hand", member.Forbids: "**no**"}
	const head = "| defect | it means that | primary | standby | supplies blocks | healthy copy | votes in a scrub |\n"
	table := head + "|---|---|---|---|---|---|---|\n"
	for _, d := range member.Defects() {
		cells := []string{d.String(), d.Text()}
		for _, u := range []member.Use{member.Primary, member.Standby, member.Supply, member.Copy, member.Vote} {
			cells = append(cells, words[d.On(u)])
		}
		table += "| " + strings.Join(cells, " | ") + " |\n"
	}
	page, err := os.ReadFile(manualPage)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(page), head)
	_, after, _ := strings.Cut(rest, "\n\n")
	want := before + table + "\n" + after
	if *update {
		if err := os.WriteFile(manualPage, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(page) != want {
		t.Errorf("%s has another table than the code; run this test with -update", manualPage)
	}
}
