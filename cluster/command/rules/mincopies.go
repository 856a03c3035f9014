package rules

import (
	"fmt"

	"mars/cluster/model/failover"
	"mars/cluster/model/refusal"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// This file decides how many copies a FLUSH waits for if a resource has both synchronous mode and automatic failover.

// SettleMinCopies returns the settings of automatic failover as they have to be stored for a sync mode. set.MinCopies is
// the chosen value, or 0 for the default. It refuses a new default that leaves no spare copy.
func SettleMinCopies(t symlinktree.Reader, r symlinktree.Resource, mode symlinktree.SyncMode, set schema.FailoverSettings) (schema.FailoverSettings, error) {
	set.MinCopiesIsDefault = false
	if !set.Enabled() || !mode.IsSynchronous() {
		return set, nil
	}
	stored := schema.AutoFailover.Of(r).Get(t)
	modeStays := stored.Enabled() && failover.Limits(t, r).Sync == mode.Members
	if set.MinCopies == 1 && modeStays && stored.MinCopies == 0 {
		set.MinCopies = 0 // the same limit in another form would make the holder drop its standbys
		return set, nil
	}
	if set.MinCopies > 0 {
		return set, nil
	}
	set.MinCopies, set.MinCopiesIsDefault = mode.Members+1, true
	if modeStays && stored.MinCopiesIsDefault {
		return set, nil
	}
	return set, CheckSpareCopy(mode, len(trust.FullMembers(t, r)), "--min-copies=%d")
}

// CheckSpareCopy refuses the default of min-copies if the failure of one copy would block commits. syntax is the format
// in which the user states a value.
func CheckSpareCopy(mode symlinktree.SyncMode, copies int, syntax string) error {
	needed := mode.Members + 1
	if copies > needed {
		return nil
	}
	hint := fmt.Sprintf("use %d copies, or choose: with %s commits wait while a copy is down, also after a failover; "+
		"with %s they go on with fewer copies, and a further failure can lose them",
		needed+1, fmt.Sprintf(syntax, needed), fmt.Sprintf(syntax, mode.Members))
	return refusal.New(hint, "in mode sync %d each commit needs %d copies, so with %d copies one failure blocks all commits "+
		"in spite of automatic failover", mode.Members, needed, copies)
}

// GivenMinCopies returns the value of the option --min-copies; 0 if it is not given.
func GivenMinCopies(option *int) (int, error) {
	switch {
	case option == nil:
		return 0, nil
	case *option < 1:
		return 0, refusal.Usage("--min-copies counts the primary, so it must be at least 1")
	}
	return *option, nil
}

// CheckMinCopies refuses a value of min-copies that no FLUSH can meet.
func CheckMinCopies(t symlinktree.Reader, r symlinktree.Resource, n int) error {
	if members := trust.FullMembers(t, r); n > len(members) {
		return refusal.New("marsadm join-resource on another node first",
			"no FLUSH would be answered: --min-copies is %d, but the members are %s", n, Words(members))
	}
	return nil
}
