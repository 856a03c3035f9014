package plan

import (
	"math"
	"slices"

	"mars/cluster/model/history"
	"mars/cluster/model/space"
	"mars/internal/format/schema"
	"mars/logfile"
)

// Sizes of logs in bytes.
const (
	minRotate   = 1 << 20   // no smaller log is rotated for the sake of space
	cloneRotate = 256 << 20 // see isFilled
)

// manyLogs is the number of kept logs from which new ones grow, so that a large primary does not collect countless
// logs for a tiny member that is away.
const manyLogs = 256

// shortRooms returns the rooms of the living members whose space is short, by member.
func (d *decision) shortRooms() map[string]schema.Room {
	rooms := map[string]schema.Room{}
	for _, m := range d.Members {
		room, known := space.LogRoomOf(d.Tree, m)
		alive := m == d.Facts.Node || d.Peers.Alive[m]
		if known && room.Short && alive {
			rooms[m] = room
		}
	}
	return rooms
}

// isSpaceLow reports whether this node has reached a level, or is near an emergency limit. Unlike shortRooms it needs no
// link, which a full file system can refuse.
func (d *decision) isSpaceLow() bool {
	sp := d.Facts.Space
	return sp.IsShort()
}

// isSpaceShort reports whether a living member needs the space of replayed logs.
func (d *decision) isSpaceShort() bool { return d.isSpaceLow() || len(d.shortRooms()) > 0 }

// fittingLogSize returns the size up to which a log suits the member with the least room; 0 if no room is known. An
// explicit log-rotate-size holds until space is short, or until the log alone would make it short on a member.
func (d *decision) fittingLogSize() int64 {
	size := int64(math.MaxInt64)
	for _, m := range d.Members {
		if room, known := space.LogRoomOf(d.Tree, m); known {
			size = min(size, space.LogSize(room))
		}
	}
	if size == math.MaxInt64 {
		return 0
	}
	if d.Facts.RotateSize != DefaultRotateSize && !d.isSpaceShort() {
		size *= space.LogsPerRoom / 2
	}
	return max(size, d.leastLogSize())
}

// leastLogSize returns the size below which a rotation would add to too many kept logs.
func (d *decision) leastLogSize() int64 {
	var kept int64
	for _, l := range d.Facts.Logs {
		if l.Name != d.Facts.Current {
			kept += l.Size
		}
	}
	return max(minRotate, kept/manyLogs)
}

// limitLog passes the fitting size on to the engine.
func (d *decision) limitLog() {
	inForce := d.Facts.LogLimit
	if inForce == nil {
		return
	}
	var wanted LimitLog
	if !d.writesRewind() {
		wanted.Size = d.fittingLogSize()
	}
	if wanted != *inForce {
		d.Emit(wanted)
	}
}

// writesRewind reports whether a rollback can write. Its writes stay in the log that has its barrier.
func (d *decision) writesRewind() bool { return d.Facts.Withheld && !d.Facts.Exported }

// isLogLarge reports whether the log has reached log-rotate-size, or the size that fits the members.
func (d *decision) isLogLarge() bool {
	reached := func(size int64) bool { return size > 0 && d.Facts.LogSize >= size }
	return reached(d.Facts.RotateSize) || reached(d.fittingLogSize())
}

// makeRoom reports whether to rotate a smaller log so that it can be deleted. This helps if all members are in the
// current log and if that is large enough. It also helps a member that keeps the log for another one, because only logs
// that have ended can be dropped. A clone or a restore waits for the members instead.
func (d *decision) makeRoom() bool {
	size := d.Facts.LogSize
	if size < minRotate {
		return false
	}
	if d.isFilled() {
		return size >= cloneRotate || d.isSpaceLow()
	}
	crowded := d.crowdedMembers()
	if slices.ContainsFunc(crowded, d.isInCurrentLog) && size >= d.leastLogSize() {
		return true
	}
	helpsHere := d.isSpaceLow() && size >= d.Facts.Space.Free/8
	if !helpsHere && len(crowded) == 0 {
		return false
	}
	needs := history.NeededLogsOf(d.History)
	lags := func(m history.NeededLogs) bool { return m.From < d.Facts.Current.Seq && m.Has(d.Facts.Current) }
	return needs.Known && !slices.ContainsFunc(needs.List, lags)
}

// crowdedMembers returns the members in whose short room the current log exceeds the share of this resource.
func (d *decision) crowdedMembers() (members []string) {
	for m, room := range d.shortRooms() {
		if d.Facts.LogSize >= space.LogShare(room) {
			members = append(members, m)
		}
	}
	return members
}

// isInCurrentLog reports whether the disk of a member has all earlier logs.
func (d *decision) isInCurrentLog(member string) bool {
	return schema.Replay.Of(d.Res, member).Get(d.Tree).Log() == d.Facts.Current
}

// purge deletes logs that no member needs. A primary deletes them on all nodes, a secondary deletes only its copies.
// Even if the writer of a log is alive, logs that members need stay: the writer can fail before they have fetched them.
func (d *decision) purge() {
	if !d.shouldPurge() {
		return
	}
	primary := d.Facts.Mode == ModeLogging
	needs := history.NeededLogsOf(d.History)
	var list []logfile.Name
	for _, l := range d.Facts.Logs {
		onDisk := l.Name.Seq < min(d.Facts.Current.Seq, d.Self.Pos.Seq) // needs omits a copy for which no logs are kept
		if onDisk && !needs.Has(l.Name) && (primary || l.Name.Host != d.Facts.Node) {
			list = append(list, l.Name)
		}
	}
	list = deletableLogs(d.Decision, list)
	if len(list) > 0 {
		d.Emit(Purge{Logs: list, Everywhere: primary})
	}
}

// shouldPurge reports whether replayed logs cannot wait for marsadm cron.
func (d *decision) shouldPurge() bool {
	if d.Facts.Mode == ModeLogging {
		return d.isSpaceLow() || d.isFilled() || d.anyMemberNeedsPurge()
	}
	own, _ := space.LogRoomOf(d.Tree, d.Facts.Node)
	needsRoom := own.Short && (!d.keepsReplayedLogs() || d.isSpaceLow())
	return needsRoom || d.Facts.Space.Level >= space.LevelPurge
}

// keepsReplayedLogs reports whether log-rotate-size is 0. The administrator then manages the logs, and a script can still
// need the replayed ones. So they stay until a member reaches a level, although its space is short before that.
func (d *decision) keepsReplayedLogs() bool { return d.Facts.RotateSize == 0 }

// anyMemberNeedsPurge reports whether the primary deletes replayed logs for the sake of a living member.
func (d *decision) anyMemberNeedsPurge() bool {
	for m := range d.shortRooms() {
		if !d.keepsReplayedLogs() || schema.SpaceLevel.Of(m).Get(d.Tree) >= space.LevelWarn {
			return true
		}
	}
	return false
}

// isFilled reports whether all data of a clone or a restore passes through the log. Such logs are small and deleted
// early, because another member can have less space than the primary.
func (d *decision) isFilled() bool {
	order, _ := schema.CloneOf(d.Tree, d.Res)
	return order.Token != ""
}
