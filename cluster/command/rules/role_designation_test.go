package rules

import (
	"slices"
	"testing"

	"mars/cluster/command/change"
	"mars/internal/format/schema"
)

func TestDesignationLinks(t *testing.T) {
	fresh := change.Set("resource-r0/primary", "b")
	stamped := change.SetAt("resource-r0/primary", "b", 7)
	previous := change.Set(schema.PrevPrimary.Of("r0").To("a"))
	last := change.Set(schema.LastPrimary.Of("r0").To("b"))
	for d, want := range map[Designation][]change.Op{
		{Host: "b", Previous: "a"}:           {previous, fresh, last},
		{Host: "b", Previous: "a", Stamp: 7}: {stamped, previous, last},
		{Host: "b", Stamp: 7}:                {stamped, last},
		{Host: "b", Restores: true}:          {fresh},
	} {
		if got := d.Links("r0"); !slices.Equal(got, want) {
			t.Errorf("%+v: %v, want %v", d, got, want)
		}
	}
}
