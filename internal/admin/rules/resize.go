package rules

import (
	"mars/cluster/status"
	"mars/internal/admin/refusal"
	"mars/symlinktree"
)

// CheckResize returns the new size, or refuses. wanted is 0 for the largest possible size.
func CheckResize(t status.Tree, r symlinktree.Resource, host string, wanted int64) (int64, error) {
	if v, _ := t.Get(r.ActualPath(host, "is-primary")); !symlinktree.Switch(v) {
		p, _ := t.Get(r.PrimaryPath())
		return 0, refusal.New("run it there", "only the actual primary can enlarge it; designated primary: %s", OrMissing(p))
	}
	if s := status.DetectSplit(t, string(r)); s.Found {
		return 0, refusal.New("resolve it first", "split brain between %s and %s", s.Host1, s.Host2)
	}
	text, _ := t.Get(r.SizePath())
	now, possible := symlinktree.LeadingInt(text), status.PossibleSize(t, string(r))/PageSize*PageSize
	if wanted == 0 {
		wanted = possible
	}
	switch {
	case possible == 0:
		return 0, refusal.New("marsadm up on every member, then marsadm wait-cluster", "the disk size of a member is not known (no actsize link)")
	case wanted > possible:
		return 0, refusal.New("enlarge the disks of all members first", "size %d is more than the smallest disk holds (%d)", wanted, possible)
	case wanted < now:
		return 0, refusal.New("a resource can only grow", "size %d is less than the present %d", wanted, now)
	}
	return wanted, nil
}
