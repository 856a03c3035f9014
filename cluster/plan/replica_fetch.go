package plan

import (
	"slices"

	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/cluster/model/message"
	"mars/cluster/model/space"
	"mars/cluster/model/trust"
	"mars/logfile"
)

// fetch chooses the log to copy next, and its source.
func (d *decision) fetch() {
	if !d.mayFetch() || d.Damaged != "" {
		d.StopFetch()
		return
	}
	want := d.fetchTarget()
	if want != nil && d.Facts.FetchError != "" && d.History.Length(want.Log) > d.Facts.SizeOf(want.Log) {
		d.sayFetchError()
	}
	if want != nil && want.Log == d.Facts.OtherLog {
		want = nil // a split brain; see package history
	}
	if why := d.Facts.Space.FetchObstacle(d.Primary == d.Facts.Node); why != "" {
		if want != nil {
			reason := message.Reason{Code: message.NoSpace}
			if d.Facts.Space.Level < space.LevelFetch {
				reason.Code = message.EmergencyLimit
			}
			d.Explain(ReasonFetch, reason, "%s does not fetch %s: %s in its file system of the logs; free space there%s",
				d.Facts.Node, want.Log, why, d.keptFor())
		}
		d.StopFetch()
		return
	}
	switch {
	case want == nil:
		d.StopFetch()
	case d.Facts.Fetch == nil:
		// Only as a transition: a refetch may be about to truncate the copy, and a subscription starts at its length.
		d.Transition(Fetch(*want))
	case d.Facts.Fetch.Log != want.Log, d.Facts.Fetch.Limit != want.Limit, d.changesSource(want.Peer):
		d.Emit(StopFetch{})
	case d.Facts.FetchStalled:
		d.Explain(ReasonFetchStalled, otherReason,
			"fetch of %s from %s stands at %d, although %d bytes of it are known to exist",
			want.Log, d.Facts.Fetch.Peer, d.Facts.SizeOf(want.Log), d.History.Length(want.Log))
	}
}

// sayFetchError reports why the last subscription has failed.
func (d *decision) sayFetchError() {
	reason := otherReason
	if d.Facts.FetchTimedOut {
		reason.Code = message.TimedOut
	}
	d.Explain(ReasonFetchStalled, reason, "%s", d.Facts.FetchError)
}

// mayFetch reports whether logs are fetched. A forced failover uses the logs that are here: an old primary that still
// writes would delay it for ever.
func (d *decision) mayFetch() bool { return d.FetchOn && !d.Forced }

// fetchTarget returns the first log from the current one on that is incomplete here, or that still grows. It does not
// matter how far replay is behind.
func (d *decision) fetchTarget() *FetchFact {
	if d.way.State == history.Stop && d.way.Relation.Kind == history.BeforeGap {
		return nil // only a full resync helps
	}
	sizes := make(map[logfile.Name]int64, len(d.Facts.Logs))
	for _, l := range d.Facts.Logs {
		sizes[l.Name] = l.Size
	}
	for log := d.Facts.Current; ; { // ends because numbers increase
		here, ok := sizes[log]
		final := d.finalEnd(log)
		if final < 0 || here < final || !ok { // still growing, or incomplete
			if log.Host == d.Facts.Node {
				return nil
			}
			have := here
			if !ok {
				have = -1 // even an empty log has to be copied before the next one
			}
			peer, relayed := d.relayOf(log, have)
			if !relayed {
				peer = d.source(log, have)
			}
			if peer == "" {
				if !relayed {
					d.sayNoSource(log, here)
				}
				return nil
			}
			return &FetchFact{Log: log, Peer: peer, Limit: final}
		}
		next, state := d.next(log, final)
		noNextLog := state != nextFound && state != nextWait
		if noNextLog || (here > final && d.way.State != history.Follow) {
			return nil
		}
		log = next
	}
}

// sayNoSource reports that no member sends the rest of a log, of which this node has here bytes.
func (d *decision) sayNoSource(log logfile.Name, here int64) {
	switch missing := d.History.Length(log) > here; {
	case missing && d.Facts.FetchError != "":
		d.sayFetchError()
	case missing:
		d.Explain(ReasonFetch, message.Reason{Code: message.NoSource}, "no live member has %s beyond %d", log, here)
	}
}

// relayOf reports whether a log comes from the relay. peer is empty while the relay has yet to begin that log.
func (d *decision) relayOf(log logfile.Name, have int64) (peer string, relayed bool) {
	if d.Relay == "" || !d.usable(d.Relay, log, false) {
		return "", false
	}
	running := d.Facts.Fetch != nil && d.Facts.Fetch.Log == log && d.Facts.Fetch.Peer == d.Relay
	size, holds := d.holds(d.Relay, log)
	canCompare := size > 0 || have <= 0 // a subscription begins with a part that both have
	if running || (holds && canCompare) {
		return d.Relay, true
	}
	return "", !d.Facts.Site.Now[d.Relay].Passed(logfile.Position{Log: log})
}

// changesSource reports whether the running subscription ends in favour of peer. It does not end only because peer has
// more at present.
func (d *decision) changesSource(peer string) bool {
	running := d.Facts.Fetch.Peer
	if running == peer {
		return false
	}
	return !d.reachable(running) || d.morePreferred(peer) || changesSource(d.Decision, peer)
}

// source chooses the peer from which a log is copied. The first preferred peer that has at least as much as this node
// wins, then the writer if it has more, then the member that has most. Peers that failed recently are not asked, and
// those that sent damaged data or fell behind are asked last. A member with a different history is no source.
func (d *decision) source(log logfile.Name, have int64) string {
	if p := d.sourceOf(log, have, false); p != "" {
		return p
	}
	last := d.sourceOf(log, have, true)
	if pos, _ := d.holds(last, log); last == "" || pos > have {
		return last
	}
	// No peer has more now. Subscribe to a trusted one that will send what comes.
	for _, m := range d.Members {
		if pos, ok := d.holds(m, log); ok && pos >= have && d.usable(m, log, false) {
			return m
		}
	}
	return last
}

// holds returns how much of a log a member can send.
func (d *decision) holds(m string, log logfile.Name) (int64, bool) {
	return failover.Holds(d.Tree, d.Res, d.History, m, log)
}

// reachable reports whether a peer answers requests for logs.
func (d *decision) reachable(peer string) bool {
	if d.Peers.Alive[peer] {
		return true
	}
	failover := d.Facts.Failover
	return failover != nil && failover.Choice != nil && failover.Choice.OffersLog(peer)
}

func (d *decision) usable(p string, log logfile.Name, distrusted bool) bool {
	available := p != d.Facts.Node && d.reachable(p) && !d.Facts.Avoid[p]
	return available && d.Facts.Distrust[p] == distrusted && d.History.SameBefore(p, log) &&
		trust.MaySupply(d.Tree, d.Res, p)
}

func (d *decision) sourceOf(log logfile.Name, have int64, distrusted bool) string {
	usable := func(p string) bool { return d.usable(p, log, distrusted) }
	for _, p := range d.Prefer {
		if pos, ok := d.holds(p, log); ok && pos >= have && usable(p) {
			return p
		}
	}
	if pos, ok := d.holds(log.Host, log); ok && pos > have && usable(log.Host) {
		return log.Host
	}
	best, most := "", have
	for _, m := range d.Members {
		if pos, ok := d.holds(m, log); ok && usable(m) && pos > most {
			best, most = m, pos
		}
	}
	if best == "" && usable(log.Host) {
		return log.Host // no member has more now, but the writer will be the first
	}
	return best
}

// morePreferred reports whether the administrator prefers peer to the source of the running subscription.
func (d *decision) morePreferred(peer string) bool {
	at := slices.Index(d.Prefer, peer)
	now := slices.Index(d.Prefer, d.Facts.Fetch.Peer)
	return at >= 0 && (now < 0 || at < now)
}
