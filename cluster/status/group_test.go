package status

import (
	"fmt"
	"strings"
	"testing"
)

// TestGroup: the same condition of many resources is one problem, also if their numbers differ. A few with different
// numbers stay separate.
func TestGroup(t *testing.T) {
	finding := func(name string, s Severity, res, about, problem string) Finding {
		return Finding{Condition: Condition{Name: name, Severity: s, Problem: problem}, Resource: res, About: about}
	}
	var found []Finding
	for i := range 60 {
		res := fmt.Sprintf("r%d", i)
		found = append(found, finding("replica-silent", Warning, res, "b", "no contact with b"), finding("sync-running", Warning, res, "a", fmt.Sprintf("the full sync of a is running, %d left", i)))
	}
	found = append(found, finding("split-brain", Critical, "r1", "a", "split 1"), finding("split-brain", Critical, "r2", "a", "split 2"), finding("replica-silent", Critical, "r60", "b", "no contact with b"),
		finding("broken-link", Warning, "", "a", "broken link x"), finding("broken-link", Warning, "", "b", "broken link x"))
	got := ""
	for _, p := range group(found, 61) {
		got += fmt.Sprintf("%s %s %s: %d resources, %s\n", p.Level, p.Condition, p.Host, len(p.Resources), p.Text)
	}
	want := `CRITICAL replica-silent b: 61 resources, no contact with b
CRITICAL split-brain a: 1 resources, split 1
CRITICAL split-brain a: 1 resources, split 2
WARNING sync-running a: 60 resources, the full sync of a is running, 0 left
WARNING broken-link a: 0 resources, broken link x
`
	if got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
}

// TestGroupCommand: the command of a merged problem covers all its resources. {res} stands for each of them.
func TestGroupCommand(t *testing.T) {
	const three, ten = "data files wal", "r0 r1 r2 r3 r4 r5 r6 r7 r8 r9"
	for _, c := range []struct {
		name, resources string
		total           int
		action, want    string
	}{
		{"one resource", "data", 3, "marsadm up {res}", "marsadm up data"},
		{"a list", three, 3, "marsadm up {res}", "marsadm up data,files,wal"},
		{"several commands", three, 3, "marsadm pause-fetch {res}; marsadm primary --force {res}", "marsadm pause-fetch data,files,wal; marsadm primary --force data,files,wal"},
		{"a word after the resource", three, 3, "marsadm wait-resource {res} is-device", "marsadm wait-resource data,files,wal is-device"},
		{"resources named like other words", "primary p marsadm", 3, "marsadm primary --force {res}", "marsadm primary --force primary,p,marsadm"},
		{"names with dots", "a.1 a.2", 2, "marsadm up {res}", "marsadm up a.1,a.2"},
		{"no resource in the command", three, 3, "systemctl start marsd", "systemctl start marsd"},
		{"a path for each resource", three, 3, "umount /mnt/{res}", "umount /mnt/data; umount /mnt/files; umount /mnt/wal"},
		{"a verb without lists", "data wal", 3, "marsadm join-resource {res} /dev/vg/{res}", "marsadm join-resource data /dev/vg/data; marsadm join-resource wal /dev/vg/wal"},
		{"many, and all of the cluster", ten, 10, "marsadm up {res}", "marsadm up all"},
		{"many, but not all", ten, 11, "marsadm up {res}", "marsadm up r0,r1,r2,r3,r4,r5,r6,r7,r8,r9"},
	} {
		var found []Finding
		for res := range strings.FieldsSeq(c.resources) {
			action := strings.ReplaceAll(c.action, "{res}", res)
			found = append(found, Finding{Condition: Condition{Name: "x", Problem: "the primary has no data for " + res, Action: action}, Resource: res})
		}
		if got := group(found, c.total); len(got) != 1 || got[0].Command != c.want || got[0].Action != found[0].Action {
			t.Errorf("%s: %+v, want one problem with the command %q", c.name, got, c.want)
		}
	}
}

// TestGroupEffect: a command in the effect covers all resources, unless their effects differ.
func TestGroupEffect(t *testing.T) {
	for _, c := range []struct{ wal, want string }{
		{"no data. Run on b: marsadm invalidate wal", "no data. Run on b: marsadm invalidate data,wal"},
		{"no data. Run on c: marsadm invalidate wal", "no data. Run on b: marsadm invalidate data. That is for data: see marsadm why for the others"},
	} {
		got := group([]Finding{{Condition: Condition{Effect: "no data. Run on b: marsadm invalidate data"}, Resource: "data"}, {Condition: Condition{Effect: c.wal}, Resource: "wal"}}, 2)
		if len(got) != 1 || got[0].Effect != c.want {
			t.Errorf("%+v, want one problem with the effect %q", got, c.want)
		}
	}
}

func TestFailedDrillsKeepTheirCauses(t *testing.T) {
	var found []Finding
	for i, cause := range []string{"no unit", "no unit", "no user", "no superblock", "no network", "no program"} {
		found = append(found, Finding{Condition: Condition{Name: condDrillFailed.Name, Problem: cause}, Resource: fmt.Sprint("r", i)})
	}
	if got := group(found, len(found)); len(got) != 5 || len(got[0].Resources) != 2 {
		t.Errorf("five causes give %+v", got)
	}
}
