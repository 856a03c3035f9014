// Package takeover defines the intent with which an administrator accepts a loss of writes. Without it a designated
// member becomes primary only when it has the whole history that the tree knows. marsadm writes the intent, and marsd
// reads it.
package takeover

import (
	"mars/logfile"
	"mars/symlinktree"
)

// AcceptLoss is the name of the link in todo-H. Its value is the position up to which H has to replay the history. The
// writes after that may be lost.
const AcceptLoss = "accept-loss"

// Tree is the part of the symlink tree that is read here.
type Tree interface {
	Entry(path string) (symlinktree.Entry, bool)
}

// Accepted reports whether host is designated, and may become primary with the logs that it has once it has replayed up
// to the position from. current is the log in which host stands.
//
// The link counts for one designation: it has to be newer than the link primary. It is used up when host has begun a
// log of its own, so that a later start of marsd makes all checks again.
func Accepted(t Tree, r symlinktree.Resource, host string, current logfile.Name) (from logfile.Position, ok bool) {
	order, _ := t.Entry(r.PrimaryPath())
	if order.Value != host || forcedByReleased(t, r, host, order.Stamp) {
		return from, order.Value == host
	}
	intent, _ := t.Entry(r.TodoPath(host, AcceptLoss))
	from, err := logfile.ParsePosition(intent.Value)
	usedUp := current.Host == host && current.Seq > from.Log.Seq
	return from, err == nil && intent.Stamp > order.Stamp && !usedUp
}

// forcedByReleased recognises `primary --force` of released versions and of the original, which know no AcceptLoss:
// fetch was paused first, and last-primary was written with the designation. No other command designates a member
// whose fetch is paused, and a designation by `ln -sfn` leaves last-primary as it is.
func forcedByReleased(t Tree, r symlinktree.Resource, host string, designated symlinktree.Stamp) bool {
	fetch, _ := t.Entry(r.TodoPath(host, symlinktree.SwitchConnect))
	last, _ := t.Entry(r.LastPrimaryPath())
	return !symlinktree.Switch(fetch.Value) && fetch.Stamp < designated && last.Value == host && last.Stamp >= designated
}
