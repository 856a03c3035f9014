package plan

import (
	"fmt"
	"strings"
	"time"

	"mars/cluster/model/member"
	"mars/cluster/model/message"
	"mars/internal/format/wording"
	"mars/logfile"
	"mars/symlinktree"
)

// The code in role*.go decides which member has to be primary, and when a node is promoted or demoted.

// roleLogs adds the steps on the logs that a change of the primary role needs to the same decision.
type roleLogs interface {
	CatchUp()                          // continues fetch and replay
	AwaitEndOfHistory() (reached bool) // replays the logs that follow the current one
	StartOwnLog()                      // stops replay, and makes the node actual primary
	Serve()                            // looks after the log and the device of an actual primary
}

// becomePrimary handles a designated node that is not primary yet. It reports every reason to wait.
func becomePrimary(d *Decision, logs roleLogs) {
	cur := d.Facts.Current
	if awaitsNews(d) {
		return
	}
	d.StopSync()
	if tailUnmarked(d) {
		d.Emit(MarkTailSynced{Size: d.Self.Size})
		return
	}
	if volumesForbidPrimary(d) {
		logs.CatchUp()
		return
	}
	if !d.Self.Consistent() && d.ConsistentSize == 0 {
		reportInconsistent(d, logs)
		return
	}
	if awaitsMembers(d) {
		logs.CatchUp()
		return
	}
	if growthUnannounced(d) {
		if d.Forced {
			d.StopFetch()
			d.Transition(GiveUpTail{Log: cur, At: d.Facts.Ingested})
			return
		}
		d.Say(message.KeyPrimary, "%s has grown in %s, and the links about that have not reached %s; "+
			"marsadm pause-fetch %s; marsadm primary --force %s discards the writes after it", d.Res, cur, d.Facts.Node, d.Res, d.Res)
	}
	if awaitsSize(d) {
		logs.CatchUp()
		return
	}
	if d.Forced && hasUnreadableTail(d) {
		d.StopFetch()
		d.Transition(GiveUpTail{Log: cur, At: d.Facts.Ingested}) // the administrator accepts the loss of the rest
		return
	}
	if !caughtUp(d) {
		if !d.FetchOn && !d.Forced && d.Facts.SizeOf(cur) < d.History.Length(cur) {
			d.Say(message.KeyPrimary,
				"%s lacks a part of %s, and fetching is paused; marsadm resume-fetch %s lets it become primary "+
					"without a loss, marsadm failover %s also without the old primary",
				d.Facts.Node, cur, d.Res, d.Res)
		}
		logs.CatchUp()
		return
	}
	if !logs.AwaitEndOfHistory() {
		return
	}
	d.StopFetch()
	if !takePrepared(d) && !leadWithOwnVolumes(d) {
		logs.StartOwnLog()
	}
}

// awaitsNews reports whether the tree can lack a newer designation, and publishes the reason.
func awaitsNews(d *Decision) bool {
	careful := d.FetchOn || !d.Forced // primary --force, with fetch paused, does not wait for any other member
	if d.Facts.Refused != "" && careful {
		d.Say(message.KeyPrimary,
			"%s waits before it becomes primary of %s: it cannot take the changes of %s, because their clocks are "+
				"more than %d days apart; set the wrong one; if both were ahead, restart marsd on both",
			d.Facts.Node, d.Res, d.Facts.Refused, symlinktree.MaxFuture/(24*time.Hour))
		return true
	}
	if !d.Peers.Heard {
		d.Say(message.KeyPrimary, "waiting to hear from the other members before %s becomes primary of %s", d.Facts.Node, d.Res)
		return true
	}
	if unheard := d.Facts.UnheardSuccessors; len(unheard) > 0 && !needsLease(d) {
		names := wording.List(unheard)
		d.Explain(message.KeyPrimary, message.AwaitsContact.With(message.Members, names),
			"%s waits before it becomes primary of %s: it has not heard from %s, which can have been promoted meanwhile",
			d.Facts.Node, d.Res, names)
		return true
	}
	if d.Peers.Unheard != "" && careful {
		d.Say(message.KeyPrimary, "%s has just started and may have become primary of %s again: %s waits for its state",
			d.Peers.Unheard, d.Res, d.Facts.Node)
		return true
	}
	return false
}

// needsLease reports whether this node becomes primary only with a lease, which proves that no other member was promoted.
func needsLease(d *Decision) bool {
	return d.Facts.Failover != nil && d.Facts.Failover.Record.Active()
}

// reportInconsistent lets an inconsistent replica catch up, and tells if that cannot make it consistent.
func reportInconsistent(d *Decision, logs roleLogs) {
	if d.Self.Synced < d.Self.Size {
		d.Say(message.KeyInconsistent, "%s cannot become primary of %s: only %d of %d bytes of its disk are a copy of the device; %s",
			d.Facts.Node, d.Res, d.Self.Synced, d.Self.Size, incompleteAdvice(d))
		logs.CatchUp()
		return
	}
	logs.CatchUp()
	if !caughtUp(d) {
		return
	}
	if !d.Self.SyncPosOK {
		d.Say(message.KeyInconsistent, "%s cannot become primary of %s: %v",
			d.Facts.Node, d.Res, member.Read(d.Tree, d.Res, d.Facts.Node).Unsynced())
		return
	}
	d.Say(message.KeyInconsistent, "%s cannot become primary of %s: its replay is at %s, but must reach %s to complete its resync",
		d.Facts.Node, d.Res, d.Self.Pos, d.Self.SyncPos)
}

// awaitsMembers reports whether another member is primary, can still become that, or has not handed the primary role
// over. It publishes the reason.
func awaitsMembers(d *Decision) bool {
	if p := otherPrimary(d); p != "" {
		d.Say(message.KeyPrimary, "%s waits: %s is still actual primary of %s", d.Facts.Node, p, d.Res)
		return true
	}
	if m := memberWithOldDesignation(d); m != "" {
		d.Say(message.KeyPrimary, "%s waits: %s may not know yet that %s is to be primary of %s", d.Facts.Node, m, d.Facts.Node, d.Res)
		return true
	}
	if m := memberInPossibleFailover(d); m != "" {
		d.Say(message.KeyPrimary, "%s waits briefly before it becomes primary of %s without the answer of %s", d.Facts.Node, d.Res, m)
		return true
	}
	return false
}

// hasUnreadableTail reports whether replay cannot read the rest of a copy.
func hasUnreadableTail(d *Decision) bool {
	cur := d.Facts.Current
	if cur.Host == d.Facts.Node || d.Facts.SizeOf(cur) <= d.Facts.Ingested {
		return false
	}
	damaged := d.Damaged != "" && d.DamagedAt >= 0
	return d.TornAt > 0 || damaged || d.Facts.RefusedLog == cur
}

// remainPrimary handles a node that was primary when marsd ended, and whose block device has stayed open since. It
// remains primary until clients close the device, as without the restart, even if another member was designated
// meanwhile. New writes then belong to the branch of this node.
func remainPrimary(d *Decision, logs roleLogs) {
	d.StopFetch()
	d.StopSync()
	if !d.Self.Consistent() && (d.ConsistentSize == 0 || d.ConsistentSize < d.Facts.Size) {
		d.Say(message.KeyInconsistent,
			"the block device of %s is in use on %s, but its disk is not consistent any more (synced %d of %d bytes): "+
				"its users wait until --nbd-dead-timeout ends, or with ublk until marsd drop-device; umount it",
			d.Res, d.Facts.Node, d.Self.Synced, d.Self.Size)
		return
	}
	if d.Primary != d.Facts.Node {
		d.Say(message.KeyPrimary, "%s goes on as primary of %s: its block device is still in use", d.Facts.Node, d.Res)
	}
	cur := d.Facts.Current
	if cur.Host != d.Facts.Node {
		// It was primary, but its position still names an older log: continue with this node's log that follows.
		next, begun := d.OwnLogAfter(cur)
		more := d.Facts.Ingested < d.Facts.SizeOf(cur) && d.TornAt == 0 && d.Damaged == ""
		switch {
		case (begun || more) && d.Facts.Mode != ModeReplaying:
			d.Transition(Replay{On: true})
			return
		case more:
			return
		case begun:
			d.Transition(NextLog{Log: next})
			return
		}
		if last := d.withFetched(d.History.Newest(d.Facts.Node)); last.Log.Seq > cur.Seq && last.Offset > 0 {
			d.Say(message.KeyReplayStop, "%s has written %s, and that log is missing: "+
				"applications that use %s are blocked until --nbd-dead-timeout ends, or with ublk until marsd drop-device",
				d.Facts.Node, last.Log, d.Res)
			return
		}
	}
	logs.StartOwnLog()
}

// caughtUp reports whether replay has reached the end of the current log: of the copy here, and, unless a loss is
// accepted, of what any member has.
func caughtUp(d *Decision) bool {
	cur := d.Facts.Current
	if cur.Host == d.Facts.Node && d.Facts.Recovered {
		return true
	}
	local := d.Facts.SizeOf(cur)
	if d.Facts.Ingested < local && d.TornAt == 0 {
		return false
	}
	return d.Forced || d.Facts.Ingested >= d.History.Length(cur)
}

// stepDown handles an actual primary that is not designated any more, or has to detach. It serves the device while
// clients have it open. If marsd stops, it does not wait for clients: the log has all acknowledged writes.
func stepDown(d *Decision, logs roleLogs) {
	if d.ServiceHoldsRole {
		d.Say(message.KeyPrimary, "%s remains primary of %s until its service has stopped", d.Facts.Node, d.Res)
		if d.Self.Member && !d.Facts.Closing {
			logs.Serve()
		}
		return
	}
	if d.Device.OpenCount > 0 && !d.Facts.Closing {
		d.Say(message.KeyPrimary, "%s remains primary of %s: its device has %d open connection(s); close them (umount, disconnect) to let it go",
			d.Facts.Node, d.Res, d.Device.OpenCount)
		if d.Self.Member {
			logs.Serve()
		}
		return
	}
	if !d.Self.Member {
		d.Transition(Detach{}) // a former member publishes nothing, so it cannot complete a demotion
		return
	}
	if d.Facts.Current.Seq >= logfile.MaxSeq && d.Self.Attach && !d.Facts.Closing {
		d.Say(message.KeyPrimary, "%s remains primary of %s: no other member can begin a log, "+
			"because the log numbers are used up; let its disk become a resource of another name", d.Facts.Node, d.Res)
		logs.Serve()
		return
	}
	var step Action = Demote{}
	switch d.Facts.LogState {
	case LogFailed, LogFull:
		if !d.Facts.Closing && !d.Facts.Exported && d.Facts.SizeOf(d.Facts.Current) < d.Facts.Ingested {
			// the device is closed, but its log could not be made durable: log the rest again for the others
			step = StartLogging{Log: d.NextOwn()}
		}
	case LogRemoved, LogTruncated:
		if !d.Facts.Closing {
			step = ReplaceRemoved{Log: d.NextOwn()} // other members may need that log
		}
	}
	d.Transition(step)
}

// incompleteAdvice tells the operator what to do if the replica of the designated member is incomplete.
func incompleteAdvice(d *Decision) string {
	complete := d.CompleteMembers()
	switch {
	case len(complete) > 0:
		return fmt.Sprintf("run marsadm primary %s on %s", d.Res, strings.Join(complete, " or "))
	case d.Copied.From == d.Facts.Node: // see reportLostTail in package worker
		return fmt.Sprintf("no other member has a complete copy; give the disk its size back and restart marsd, "+
			"then marsadm fake-sync %s accepts it with zeroes in the lost part", d.Res)
	}
	return fmt.Sprintf("no member has a complete copy; if none will come back, "+
		"marsadm fake-sync %s accepts this one without what it lacks", d.Res)
}
