package plan

import (
	"slices"

	"mars/cluster/model/failover"
	"mars/cluster/model/message"
	"mars/cluster/model/pool"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// The durations of SiteFacts, in multiples of cluster.Config.Scan, which is a second.
const (
	RelaySlack      = 2   // a member is behind another one if it lacks what that had so long ago
	RelayStandstill = 5   // a relay has failed if it lacks log, and has got none for so long
	RelayLag        = 30  // a relay lags if it lacks what the primary had so long ago
	RelayTrial      = 10  // then this node fetches from the primary for so long
	RelayTrialPause = 300 // between two trials, which cost bandwidth if the WAN is the cause of the lag
)

// SetRelay publishes the neighbour from which this node fetches the logs; "" for none.
type SetRelay struct{ Peer string }

func (a SetRelay) String() string {
	if a.Peer == "" {
		return "use no relay"
	}
	return "use relay " + a.Peer
}

// BeginRelayTrial sets SiteFacts.InTrial.
type BeginRelayTrial struct{}

func (BeginRelayTrial) String() string { return "try the primary" }

// chooseRelay sets Decision.Relay, and publishes it.
func chooseRelay(d *Decision) {
	present := schema.Relay.Of(d.Res, d.Facts.Node).Get(d.Tree)
	if site := d.Facts.Site; site != nil && !site.InTrial && mayUseRelay(d) {
		d.Relay = bestRelay(d, present)
		if d.Relay != "" && site.MayTry && lags(d, d.Relay) {
			d.Relay = ""
			d.Emit(BeginRelayTrial{})
		}
	}
	if d.Relay != present && d.Self.Member && d.Facts.Site != nil {
		d.Emit(SetRelay{d.Relay})
	}
}

// mayUseRelay reports whether this node follows a running primary, and no request waits for its confirmation: the
// failure of a relay must not delay an application.
func mayUseRelay(d *Decision) bool {
	follows := d.FetchOn && d.Peers.Alive[d.Primary] && d.IsPrimary(d.Primary)
	if !follows || d.Facts.Site.Now == nil || len(d.Prefer) > 0 {
		return false
	}
	flushWaits := failover.AwaitsReports(d.Tree, d.Res) && !confirmedBesidePrimary(d)
	return !flushWaits && !failoverForbidsRelay(d, d.Facts.Node)
}

// confirmedBesidePrimary reports whether the site of the primary has enough working members for the sync mode.
func confirmedBesidePrimary(d *Decision) bool {
	site := pool.SiteOf(d.Tree, d.Primary)
	confirming := lists.Filter(d.CompleteMembers(), func(m string) bool {
		isBeside := m != d.Primary && site != "" && pool.SiteOf(d.Tree, m) == site
		return isBeside && d.Peers.Alive[m] && canFetch(d, m) && isIntact(d.MemberStates().State(m))
	})
	needed := schema.SyncMode.Of(d.Res).Get(d.Tree).Members
	return needed > 0 && len(confirming) >= needed
}

// bestRelay keeps the present relay as long as it works.
func bestRelay(d *Decision, present string) string {
	list := Neighbours(d.Tree, d.Res, d.Facts.Node, d.Primary)
	if slices.Contains(list, present) && canRelay(d, present) {
		return present
	}
	for _, m := range list {
		if canRelay(d, m) && yieldsTo(d, m) {
			return m
		}
	}
	return ""
}

// canRelay reports whether a neighbour gets the logs over the WAN, and can pass them on to this node.
func canRelay(d *Decision, m string) bool {
	node := d.Facts.Node
	hasFailed := d.Facts.Avoid[m] || d.Facts.Distrust[m]
	if hasFailed || !d.Peers.Alive[m] || !reaches(d.Tree, node, m) {
		return false
	}
	keepsUp := !isBehind(d, m, node) && !relayStandsStill(d, m)
	return keepsUp && asksPrimary(d, m) && canFetch(d, m) && isIntact(d.MemberStates().State(m))
}

// yieldsTo reports whether this node leaves the WAN to a neighbour that uses it, too. Of two members only one yields.
func yieldsTo(d *Decision, m string) bool {
	node := d.Facts.Node
	choosesNoRelay := len(schema.PreferredSources.Of(d.Res, m).Get(d.Tree)) > 0
	unfit := isBehind(d, node, m) || !canFetch(d, node) || !isIntact(d.MemberStates().State(node))
	if choosesNoRelay || failoverForbidsRelay(d, m) || unfit {
		return true
	}
	other := ReadMemberState(d.Tree, d.Res, m)
	if other.Consistent() != d.Self.Consistent() {
		return other.Consistent()
	}
	return m < node
}

// asksPrimary reports whether the primary is the first source of a member. Only such a member is a relay, so that no
// circle lasts.
func asksPrimary(d *Decision, m string) bool {
	if preferred := schema.PreferredSources.Of(d.Res, m).Get(d.Tree); len(preferred) > 0 {
		return preferred[0] == d.Primary
	}
	return !schema.Relay.Of(d.Res, m).Exists(d.Tree)
}

// canFetch reports whether a member has published nothing that keeps it from fetching the logs of the primary.
func canFetch(d *Decision, m string) bool {
	for _, key := range []string{message.KeyFetch, message.KeyFetchStalled} {
		if message.Of(d.Res, m).Get(d.Tree, key).Text != "" {
			return false
		}
	}
	logIsIntact := schema.ReplayCode.Of(d.Res, m).Get(d.Tree).Code >= 0
	return logIsIntact && schema.Connect.Of(d.Res, m).Get(d.Tree) && reaches(d.Tree, m, d.Primary)
}

func isBehind(d *Decision, m, other string) bool {
	site := d.Facts.Site
	return site.BeforeSlack[other].Passed(site.Now[m])
}

func relayStandsStill(d *Decision, m string) bool {
	site := d.Facts.Site
	return site.BeforeStandstill[m] == site.Now[m] && site.BeforeStandstill[d.Primary].Passed(site.Now[m])
}

// lags reports whether a trial is due. A standby tries early, before the primary drops it.
func lags(d *Decision, m string) bool {
	site := d.Facts.Site
	if mayBeStandby(d, d.Facts.Node) && site.BeforeStandstill[d.Primary].Passed(site.Now[m]) {
		return true
	}
	return site.BeforeLag[d.Primary].Passed(site.Now[m])
}

// changesSource reports whether the running subscription has to end in favour of another source: the relay, or the
// writer instead of a neighbour that is no relay.
func changesSource(d *Decision, to string) bool {
	if to == d.Relay {
		return true
	}
	running := d.Facts.Fetch
	if to != running.Log.Host || slices.Contains(d.Prefer, running.Peer) || !reaches(d.Tree, d.Facts.Node, to) {
		return false
	}
	wasRelay := schema.Relay.Of(d.Res, d.Facts.Node).Is(d.Tree, running.Peer)
	return wasRelay || slices.Contains(Neighbours(d.Tree, d.Res, d.Facts.Node, to), running.Peer)
}
