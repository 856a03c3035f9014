package status

import (
	"testing"

	"mars/internal/format/schema"
	"mars/internal/testkit/memtree"
)

func TestRepeatedRestore(t *testing.T) {
	order := schema.CloneOrder{Source: "/t", Moment: "noon", Restore: schema.RestoreOrder{Resource: "r.1", KeyFile: "/k"}}
	const options = "--resource r.1 --at noon --key /k"
	const byOrder = "/t " + options + " --all"
	afterAll := func(args ...string) memtree.Tree {
		path, record := schema.UnfinishedRestore.To(schema.UnfinishedCommand{Host: "a", Args: args})
		return memtree.Tree{path: record, "actual-a/target-offsite": `{"address":"/t"}`}.With("defaults/unconfigured", "restore")
	}
	for name, tt := range map[string]struct {
		tree memtree.Tree
		want string
	}{
		"begun by version 0.5": {memtree.Tree{}, "/t --as r " + options},
		"a rehearsal":          {memtree.Tree{}.With("defaults/origin", `{"rehearsal":true}`), "/t --as r " + options + " --rehearsal"},
		"all resources":        {afterAll("/t", "--at", "noon", "--key", "/k"), "/t --at noon --key /k --all"},
		"a named target":       {afterAll("offsite", "--at", "noon", "--key", "/k"), "offsite --at noon --key /k --all"},
		"unknown arguments":    {afterAll(), byOrder},
		"then another moment":  {afterAll("/t", "--key", "/k"), byOrder},
		"then without the key": {afterAll("/t", "--at", "noon"), byOrder},
		"then another target":  {afterAll("/u", "--at", "noon", "--key", "/k"), byOrder},
	} {
		if got := repeatedRestore(&Context{Tree: tt.tree, Res: "r"}, order, "a"); got != "marsadm restore "+tt.want {
			t.Errorf("%s: %q, want the arguments %q", name, got, tt.want)
		}
	}
}
