// Package remoterules checks the commands about openings, and the live handovers that marsd starts by itself.
package remoterules

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/admin/rules"
	"mars/cluster/internal/admission/trust"
	"mars/cluster/internal/remote"
	"mars/cluster/internal/role/rolerules"
	"mars/cluster/internal/state/buildtag"
	"mars/cluster/internal/state/exclusion"
	"mars/cluster/internal/volumes/volumerules"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Bounds of the pause of a live handover.
const (
	DefaultMaxPause = 2 * time.Second
	MinMaxPause     = 500 * time.Millisecond // the change of the role alone can take half of that
)

// CheckRelease refuses a cluster with an older release, which would let its own device write beside an opening.
func CheckRelease(t status.Tree) error {
	for _, host := range symlinktree.Hosts(t) {
		if schema.Buildtag.Of(host).Exists(t) && trust.StandingOf(t, host) == trust.Member && !buildtag.Supports(t, host, schema.Forwards) {
			return refusal.New("upgrade marsd on "+host, "%s runs an older release, which cannot forward the requests of a device", host)
		}
	}
	return nil
}

// checkServed returns the primary, or why it cannot begin a log.
func checkServed(t status.Tree, r symlinktree.Resource) (primary string, err error) {
	primary, ok := schema.Primary.Of(r).Lookup(t)
	switch {
	case !ok || !schema.IsPrimary.Of(r, primary).Get(t):
		return "", refusal.New(fmt.Sprintf("marsadm primary %s on a member", r), "it has no primary")
	case schema.IsEmergency.Of(r, primary).Get(t):
		return "", refusal.New("free space on "+primary, "its primary %s is in emergency mode", primary)
	}
	return primary, CheckRelease(t)
}

// CheckOpen refuses a new opening on host. A successor is allowed beside one other user.
func CheckOpen(t status.Tree, r symlinktree.Resource, host string, migrate bool) error {
	if trust.StandingOf(t, host) != trust.Member {
		return refusal.New("open it on another node", "%s is no full member of the cluster", host)
	}
	primary, err := checkServed(t, r)
	if err != nil {
		return err
	}
	list := remote.Openings(t, r)
	var users []string
	for _, o := range list {
		users = append(users, o.Host)
	}
	for _, m := range symlinktree.Members(t, r) {
		switch {
		case schema.OpenCount.Of(r, m).Get(t) == 0 || slices.Contains(users, m):
		case m == host && (m != primary || remote.Serving(t, r).Writer != 0):
			return refusal.InUse.New("stop these users first", "the users of the device on %s have not seen the writes of other nodes", m)
		case m == primary && m != host:
			users = append(users, m)
		}
	}
	switch names := strings.Join(users, " and "); {
	case len(users) > 1:
		return refusal.InUse.New(fmt.Sprintf("finish that migration, then: marsadm close-device %s on its source", r), "the device is open on %s", names)
	case len(users) > 0 && !migrate:
		return refusal.InUse.New(fmt.Sprintf("stop its users, then marsadm close-device %s there; for a live migration: --migrate", r),
			"the device is open on %s", names)
	}
	return rules.CheckRunning(t, r, exclusion.Handover, func(op exclusion.Operation) bool { return op.Kind != exclusion.Rewind })
}

// CheckLive refuses a live handover to a host.
func CheckLive(t status.Tree, r symlinktree.Resource, to string, ignoreSync bool) error {
	primary, err := checkServed(t, r)
	if err != nil {
		return err
	}
	if err := rolerules.CheckPrimary(t, rolerules.PrimaryInput{Res: r, Host: to, IgnoreSync: ignoreSync}); err != nil {
		return err
	}
	if _, err := rules.CheckPositions(t, r, primary, to); err != nil {
		return err
	}
	switch missing := volumerules.MissingSize(t, r, to); {
	case missing != "":
		return refusal.New(fmt.Sprintf("marsadm why %s", r), "%s", missing)
	case schema.ReplayDelay.Of(r, to).Get(t) > 0:
		return refusal.New(fmt.Sprintf("marsadm set-replay-delay %s 0", r), "replay is delayed on %s", to)
	case rolerules.ServicesMove(t, r):
		return refusal.New(fmt.Sprintf("marsadm primary %s stops and starts them", r), "its services move with the role")
	}
	return rules.CheckRunning(t, r, exclusion.Handover, func(op exclusion.Operation) bool { return op.Kind == exclusion.Sync || op.Host == "" })
}

// IsFollowed reports whether the role moves to an opening that writes. It does not return to clients that a live handover
// has left behind, nor to a replica that is being moved away.
func IsFollowed(t status.Tree, r symlinktree.Resource, o remote.Opening) bool {
	_, leaves := schema.Placed.Of(r).Get(t).Replacing(o.Host)
	return schema.Follow.Of(r).Get(t) && !leaves && !o.Auto && !o.Closing && schema.Disk.Of(r, o.Host).Exists(t)
}
