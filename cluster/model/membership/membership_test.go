package membership

import (
	"strings"
	"testing"

	"mars/symlinktree"
)

// member has the links of the membership 20 of a in the resource 10.
const member = `id=10 actual-a/membership={"id":20,"resource":10} size=4096 data-a=/d device-a=r todo-a/attach=1 `

// written returns a tree in which the links of resource r were set in this order. An empty value is a tombstone.
func written(t *testing.T, links string) *symlinktree.Tree {
	t.Helper()
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	for link := range strings.FieldsSeq(links) {
		path, value, _ := strings.Cut(link, "=")
		if value == "" {
			value = symlinktree.Deleted
		}
		if err := tree.Touch("resource-r/"+path, value); err != nil {
			t.Fatal(err)
		}
	}
	return tree
}

func TestEnds(t *testing.T) {
	const deleting, leaving = `defaults/deleting={"id":10} `, `defaults/leaving-a={"id":20} `
	for name, x := range map[string]struct {
		links string
		want  State
	}{
		"deletion closes disks":            {deleting + "todo-a/attach=0", Announced},
		"deletion after an earlier one":    {"defaults/deleted=5 " + deleting, Announced},
		"up cancels a deletion":            {deleting + "todo-a/attach=1", Obsolete},
		"deletion is decided":              {deleting + "defaults/deleted=10", Decided},
		"up comes too late":                {deleting + "defaults/deleted=10 todo-a/attach=1", Decided},
		"next resource":                    {deleting + "defaults/deleted=10 id=11", Obsolete},
		"next resource of older release":   {deleting + "defaults/deleted=10 id= size=8192", Obsolete},
		"next resource in pools":           {deleting + "defaults/deleted=10 id= placement={}", Obsolete},
		"leave is announced":               {leaving, Announced},
		"up cancels a leave":               {leaving + "todo-a/attach=1", Obsolete},
		"leave is decided":                 {leaving + "data-a=", Decided},
		"member has refused its tombstone": {leaving + "data-a= data-a=/d", Obsolete},
		"next membership begins":           {leaving + `data-a= actual-a/membership={"id":21,"command":"join-resource"}`, Obsolete},
		"guest after a leave":              {leaving + "data-a= device-a=r", Obsolete},
	} {
		if ends := Ends(written(t, member+x.links), "r"); len(ends) != 1 || ends[0].State != x.want {
			t.Errorf("%s: %+v, want state %v", name, ends, x.want)
		}
	}
}

func TestEndOfHeldMembership(t *testing.T) {
	const held = `local-a/held={"id":20,"resource":10,"phase":"active"} `
	for name, x := range map[string]struct {
		links                             string
		ended, ofDeleted, resourceDeleted bool
	}{
		"unchanged":                   {},
		"other path of the disk":      {links: "data-a=/e"},
		"ID removed by hand":          {links: "actual-a/membership= id="},
		"created twice":               {links: "id=11"},
		"earlier deletion, new stamp": {links: "defaults/deleted=9"},
		"left":                        {links: "data-a=", ended: true},
		"left and joined":             {links: `actual-a/membership={"id":21,"resource":10}`, ended: true},
		"link returns after the end":  {links: `local-a/held={"id":20,"phase":"closing"}`, ended: true},
		"unknown to the deletion":     {links: "defaults/deleted=10", ofDeleted: true, resourceDeleted: true},
		"deleted twice":               {links: "defaults/deleted=11 id=12", ofDeleted: true, resourceDeleted: true},
		"deleted by older release":    {links: "defaults/deleted=1 data-a= id= size=", ended: true, resourceDeleted: true},
		"deleted and created": {
			links: `defaults/deleted=10 id=11 actual-a/membership={"id":21,"resource":11}`, ended: true, resourceDeleted: true,
		},
	} {
		tree := written(t, member+held+x.links)
		got := [...]bool{HoldsEnded(tree, "r", "a"), OfDeleted(tree, "r", "a"), ResourceDeleted(tree, "r", 10)}
		if want := [...]bool{x.ended, x.ofDeleted, x.resourceDeleted}; got != want {
			t.Errorf("%s: HoldsEnded, OfDeleted, ResourceDeleted = %v, want %v", name, got, want)
		}
	}
}

func TestBeginning(t *testing.T) {
	const joins = `actual-a/membership={"id":21,"resource":10,"command":"join-resource"} `
	for links, want := range map[string]bool{
		member:                             false,
		joins:                              true,
		"data-a= actsize-a=1 " + joins:     true,
		joins + "data-a=/d":                true,
		joins + "data-a=":                  false,
		joins + "data-a=/d actsize-a=4096": false,
		joins + "defaults/deleted=10":      false,
	} {
		if got := Beginners(written(t, links), "r"); (len(got) == 1) != want {
			t.Errorf("%s: beginners %v, want one: %v", links, got, want)
		}
	}
}
