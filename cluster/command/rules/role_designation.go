package rules

import (
	"mars/cluster/command/change"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Designation makes a member the designated primary.
type Designation struct {
	Host string
	// Stamp is that of the link primary, so that a later designation wins even if it has not arrived yet; 0: a fresh one.
	Stamp symlinktree.Stamp
	// Previous is the new value of the link prev-primary; "": it stays.
	Previous string
	// Restores is set if Host gets back a designation that was only withdrawn, so that last-primary stays.
	Restores bool
}

// Links returns the changes in the order in which they have to be written. With a Stamp the link primary is the first
// one, because a later designation makes it fail.
func (d Designation) Links(r symlinktree.Resource) (batch []change.Op) {
	primary := schema.Primary.Of(r)
	if d.Stamp != 0 {
		batch = append(batch, change.SetAt(primary.Path, d.Host, d.Stamp))
	}
	if d.Previous != "" {
		batch = append(batch, change.Set(schema.PrevPrimary.Of(r).To(d.Previous)))
	}
	if d.Stamp == 0 {
		batch = append(batch, change.Set(primary.To(d.Host)))
	}
	if !d.Restores {
		batch = append(batch, change.Set(schema.LastPrimary.Of(r).To(d.Host)))
	}
	return batch
}
