package rules

import (
	"cmp"
	"slices"
	"time"

	"mars/cluster/model/failover"
	"mars/cluster/model/refusal"
	"mars/cluster/model/trust"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Upper limits of the settings of automatic failover.
const (
	maxFailoverAfter = 10 * time.Minute
	maxFailoverLoss  = 24 * time.Hour
)

// FailoverChange has the arguments of set-auto-failover. A nil value keeps the present one.
type FailoverChange struct {
	Switch         schema.FailoverSwitch
	MaxLoss, After *time.Duration
	DropAfter      *time.Duration // 0: it follows After again
	To             []string       // empty, but not nil: all members
	MinCopies      *int
}

// FailoverChangeTo returns the change that turns zero settings into these.
func FailoverChangeTo(set schema.FailoverSettings) FailoverChange {
	return FailoverChange{
		Switch:    cmp.Or(set.Switch, schema.FailoverOff),
		MaxLoss:   unlessZero(set.MaxLoss),
		After:     unlessZero(set.After),
		DropAfter: unlessZero(set.DropAfter),
		To:        set.To,
		MinCopies: unlessZero(set.MinCopies),
	}
}

func unlessZero[T int | time.Duration](v T) *T {
	if v == 0 {
		return nil
	}
	return &v
}

// ApplyTo returns the changed settings, or refuses a value that is out of range.
func (c FailoverChange) ApplyTo(set schema.FailoverSettings) (schema.FailoverSettings, error) {
	set.Switch, set.Flapped = c.Switch, false
	if c.MaxLoss != nil {
		set.MaxLoss = *c.MaxLoss
		if set.MaxLoss < failover.MinMaxLoss || set.MaxLoss > maxFailoverLoss {
			return set, refusal.Usage("--max-loss must be from %s to %.0fh; mode sync loses no flushed write", failover.MinMaxLoss, maxFailoverLoss.Hours())
		}
	}
	if c.After != nil {
		set.After = *c.After
		if set.After < failover.MinAfter || set.After > maxFailoverAfter {
			return set, refusal.Usage("--after must be from %s to %.0fm", failover.MinAfter, maxFailoverAfter.Minutes())
		}
	}
	minCopies, err := GivenMinCopies(c.MinCopies)
	if err != nil {
		return set, err
	}
	set.MinCopies = cmp.Or(minCopies, set.MinCopies)
	if c.To != nil {
		set.To = slices.Compact(slices.Sorted(slices.Values(c.To)))
	}
	if c.DropAfter != nil {
		set.DropAfter = *c.DropAfter
	}
	return set, checkDropAfter(set)
}

// checkDropAfter refuses a timeout that leaves the primary too little time to drop a standby before the standby is
// promoted.
func checkDropAfter(set schema.FailoverSettings) error {
	after := cmp.Or(set.After, failover.DefaultAfter)
	inRange := set.DropAfter >= failover.MinDropAfter && set.DropAfter <= failover.MaxDropAfter(after)
	if set.DropAfter == 0 || inRange {
		return nil
	}
	return refusal.Usage("--drop-after is %s, but must be from %s to %s, which is two thirds of --after",
		set.DropAfter, failover.MinDropAfter, failover.MaxDropAfter(after).Truncate(time.Millisecond))
}

// CheckFailoverMembers refuses to give a resource a role record that one of its members would not obey.
func CheckFailoverMembers(c *status.Context, members, silent []string, force bool) error {
	if split := OpenSplit(c.Tree, c.Resource()); split.Found {
		return refusal.New("marsadm why "+c.Res, "there is a split brain between %s and %s", split.Host1, split.Host2)
	}
	for _, m := range members {
		unreachable := c.Silent(m) || slices.Contains(silent, m)
		if unreachable && !force && !trust.IsBackup(c.Tree, m) {
			return refusal.New("bring it back; or use --force, and do not make it primary before it has contact again",
				"%s is unreachable, so it would not learn of the setting", m)
		}
	}
	return nil
}

// CheckVoters refuses a node that cannot vote now.
func CheckVoters(t symlinktree.Reader, nodes, silent []string) error {
	for _, node := range nodes {
		switch {
		case trust.StandingOf(t, node) != trust.Member:
			return refusal.NotFound.New("marsadm view-cluster-members; a backup node cannot vote", "%s is not a full member of the cluster", node)
		case slices.Contains(silent, node):
			return refusal.New("start marsd there, or name another node", "%s does not answer", node)
		}
	}
	return nil
}
