package history

import (
	"slices"

	"mars/logfile"
)

// This file tells which logs the members still need, by number and writer. After a failover both branches use the same
// numbers, so the ranges of Needs alone would let the lost branch keep the logs of the new primary.

// NeededLogs has the logs that one member needs.
type NeededLogs struct {
	Need
	// inBranch is nil if the member has yet to replay logs. A failover can make any branch the one that it follows.
	inBranch func(logfile.Name) bool
}

// Has reports whether the member needs a log.
func (n NeededLogs) Has(log logfile.Name) bool {
	if log.Seq < n.From || log.Seq > n.To {
		return false
	}
	return n.inBranch == nil || n.inBranch(log)
}

// AllNeededLogs has the needs of all members. Any other log may be deleted.
type AllNeededLogs struct {
	List []NeededLogs
	// Known is false while a member has no position yet, because it is joining.
	Known bool
}

// Has reports whether a member needs a log. While Known is false, every log counts as needed.
func (s AllNeededLogs) Has(log logfile.Name) bool {
	return !s.Known || slices.ContainsFunc(s.List, func(n NeededLogs) bool { return n.Has(log) })
}

// NeededLogsOf returns the needs of the members. A need that ends at the position of its member, such as that for lost writes,
// covers only the branch of that member.
func NeededLogsOf(h *History) AllNeededLogs {
	ranges := h.Needs()
	set := AllNeededLogs{Known: ranges.Known}
	for _, numbers := range ranges.List {
		need := NeededLogs{Need: numbers}
		if end, _ := h.Stands(need.Member); need.To == end.Log.Seq {
			need.inBranch = branchOf(h, need.Member)
		}
		set.List = append(set.List, need)
	}
	return set
}

// branchOf returns a test for the logs that a member has replayed or written. Its version links count, too, because the
// history renames a log if two have the same name.
func branchOf(h *History, member string) func(logfile.Name) bool {
	branch := make(map[logfile.Name]bool)
	for _, part := range slices.Concat(h.Past(member), h.Ahead(member, true)) {
		branch[part.Log] = true
	}
	return func(log logfile.Name) bool {
		_, holds := h.Holds(member, log)
		return holds || branch[log]
	}
}
