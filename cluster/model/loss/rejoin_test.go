package loss

import (
	"fmt"
	"strings"
	"testing"

	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
	"mars/logfile"
	"mars/symlinktree"
)

const dir = "resource-r0/"

// addMember adds a member with a history like "1a:100 2b:50": the number, writer and end of each log. "gap" precedes a log.
func addMember(t memtree.Tree, node, logs string) {
	t[dir+"data-"+node], t[dir+"syncstatus-"+node] = "/dev/disk", "4096"
	prev := ""
	for word := range strings.FieldsSeq(logs) {
		var log logfile.Name
		var end int64
		if _, err := fmt.Sscanf(word, "%d%1s:%d", &log.Seq, &log.Host, &end); err != nil {
			prev += " " + word
			continue
		}
		id := fmt.Sprintf("%014d%x", log.Seq, log.Host)
		t[schema.Lineage.For("r0", log).Path] = "v1 id=" + id + prev + " version="
		t[dir+"replay-"+node] = fmt.Sprintf("%s,%d,0", log, end)
		prev = fmt.Sprintf(" prev=%s,%d,%s", log, end, id)
	}
}

func TestDue(t *testing.T) {
	const logsBegun symlinktree.Stamp = 1000e9
	type record = schema.RoleRecord
	second := func(r *record) {
		r.Holder, r.Term = "c", 3
		r.Takeovers = append(r.Takeovers, schema.Takeover{Term: 3, From: "b", To: "c", At: logsBegun + 2, End: "log-000000002-b,50"})
	}
	early := func(r *record) { r.Takeovers[0].At = logsBegun - 1 }
	const tail, rotated, taken = "1a:300", "1a:300 2a:70", "1a:100 2b:50"
	for _, c := range []struct {
		name, node, own, holder string
		change                  func(*record)
		link, want              string
	}{
		{"old primary", "a", tail, taken, nil, "", "2 1a:100-300"},
		{"third member", "c", "1a:200", taken, nil, "", "2 1a:100-200"},
		{"later own log", "a", rotated, taken, nil, "", "2 1a:100-300 2a:0-70"},
		{"only an empty log", "a", "1a:100 2a:0", taken, nil, "", "2 1a:100-100 2a:0-0"},
		{"rotated while cut off", "a", rotated, taken, early, "", "2 1a:100-300 2a:0-70"},
		{"successor has fetched more", "a", rotated, "1a:300 2a:20 3b:0", nil, "", "2 2a:20-70"},
		{"first of two takeovers", "a", tail, taken + " 3c:0", second, "", "2 1a:100-300"},
		{"second of two takeovers", "b", "1a:100 2b:80", taken + " 3c:0", second, "", "3 2b:50-80"},
		{"handover since", "a", rotated, taken + " 3c:0", func(r *record) { r.Holder, r.Term = "c", 3 }, "", "2 1a:100-300 2a:0-70"},

		{"nothing is lost", "a", "1a:100", taken, nil, "", ""},
		{"the holder", "b", taken, taken, nil, "", ""},
		{"successor has no log yet", "a", tail, "1a:100", nil, "", ""},
		{"holder does not serve", "a", tail, taken, nil, "actual-b/is-primary=0", ""},
		{"designated again", "a", tail, taken, nil, "primary=a", ""},
		{"still primary", "a", tail, taken, nil, "actual-a/is-primary=1", ""},
		{"invalidated already", "a", tail, taken, nil, "syncstatus-a=0", ""},
		{"released", "a", tail, taken, func(r *record) { r.Phase = schema.RoleReleased }, "", ""},
		{"off", "a", tail, taken, func(r *record) { r.Phase = schema.RoleOff }, "", ""},
		{"record of other voters", "a", tail, taken, func(r *record) { r.Group = 2 }, "", ""},
		{"failover by hand", "a", tail, taken, func(r *record) { r.Takeovers = nil }, "", ""},
		{"another successor by force", "a", tail, "1a:100 2c:0", func(r *record) { r.Holder, r.Term = "c", 3 }, "", ""},
		{"old primary is forced back", "b", taken, rotated, func(r *record) { r.Holder, r.Term = "a", 3 }, "", ""},
		{"forced back and forth", "a", rotated, taken + " 3b:0", func(r *record) { early(r); r.Term = 4 }, "", ""},
		{"later split of the same members", "a", taken + " 3a:90", taken + " 3a:10 4b:0", func(r *record) { r.Term = 4 }, "", ""},
		{"earlier split", "c", "1a:40 2c:10", taken, nil, "", ""},
		{"own writes of a third member", "c", "1a:200 2c:10", taken, nil, "", ""},
		{"writes without a log", "a", "1a:300 gap 3a:0", taken, nil, "", ""},
	} {
		r := record{Holder: "b", Phase: schema.RoleHeld, Term: 2, Group: 1, Version: 9,
			Takeovers: []schema.Takeover{{Term: 2, From: "a", To: "b", At: logsBegun + 1, End: "log-000000001-a,100"}}}
		if c.change != nil {
			c.change(&r)
		}
		tree := memtree.Tree{dir + "primary": r.Holder}
		set := func(path, value string) { tree[path] = value }
		set(schema.IsPrimary.Of("r0", r.Holder).To(true))
		set(schema.Voters.To(schema.VoterGroup{ID: 1, Nodes: []string{"a", "b", "c"}}))
		set(schema.Role.Of("r0", r.Holder).To(r))
		addMember(tree, c.node, c.own)
		addMember(tree, r.Holder, c.holder)
		if path, value, ok := strings.Cut(c.link, "="); ok {
			tree[dir+path] = value
		}
		got := ""
		if fork, due := RejoinDue(tree, "r0", c.node); due {
			got = fmt.Sprint(fork.Term)
			for _, s := range fork.Divergent {
				got += fmt.Sprintf(" %d%s:%d-%d", s.Log.Seq, s.Log.Host, s.From, s.To)
			}
		}
		if got != c.want {
			t.Errorf("%s: term and lost writes are %q, want %q", c.name, got, c.want)
		}
	}
}
