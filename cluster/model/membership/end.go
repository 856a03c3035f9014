package membership

import (
	"slices"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// End is a delete-resource or leave-resource that has not finished.
type End struct {
	schema.Ending
	Link  symlinktree.Entry
	Host  string // the member that leaves; "" for a deletion
	State State
	// Stamp is that of the link that has decided the end. All links of a later resource or membership are newer.
	Stamp symlinktree.Stamp
}

// State tells what has to happen with an End.
type State int

// The states.
const (
	Obsolete  State = iota // a later command has cancelled it, or has begun the next resource or membership
	Announced              // the resource or membership still exists
	Decided                // only its links and logs are left
)

// Ends returns the unfinished deletion and leaves of a resource, the deletion first.
func Ends(t symlinktree.Reader, r symlinktree.Resource) (list []End) {
	if schema.Deleting.Of(r).Exists(t) {
		list = append(list, Deletion(t, r))
	}
	for at := range schema.Leaving.Row.In(t.List(schema.ResourceDefaultsDir.Of(r).Path)) {
		list = append(list, Leave(t, r, at.Host))
	}
	return list
}

// Deletion returns the unfinished deletion of a resource. It is Obsolete if there is none.
func Deletion(t symlinktree.Reader, r symlinktree.Resource) End {
	end, ok := readEnd(t, schema.Deleting.Of(r))
	switch deleted := schema.Deleted.Of(r).Read(t); {
	case !ok, schema.ResourceID.Of(r).Get(t) > end.ID:
	case deleted.State != schema.Present || deleted.Stamp <= end.Link.Stamp:
		hosts := end.Detached // others can be joining in a pool
		if len(hosts) == 0 {
			hosts = symlinktree.Members(t, r)
		}
		if !attachedAfter(t, r, end.Link.Stamp, hosts...) {
			end.State = Announced
		}
	case !setAfter(t, schema.Size.Of(r).Path, deleted.Stamp) && !setAfter(t, schema.Placed.Of(r).Path, deleted.Stamp):
		end.State, end.Stamp = Decided, deleted.Stamp
	}
	return end
}

// Leave returns the unfinished leave-resource of host. It is Obsolete if there is none.
func Leave(t symlinktree.Reader, r symlinktree.Resource, host string) End {
	end, ok := readEnd(t, schema.Leaving.Of(r, host))
	end.Host = host
	switch disk := schema.Disk.Of(r, host).Read(t); {
	case !ok, schema.MemberID.Of(r, host).Get(t).ID > end.ID && end.ID > 0:
	case disk.Stamp <= end.Link.Stamp:
		if !attachedAfter(t, r, end.Link.Stamp, host) {
			end.State = Announced
		}
	case !Begun(t, r, host):
		end.State, end.Stamp = Decided, disk.Stamp
	}
	return end
}

func readEnd(t symlinktree.Reader, link *schema.Link[schema.Ending]) (end End, ok bool) {
	end.Link, _ = t.Entry(link.Path)
	end.Ending, ok = link.Lookup(t)
	return end, ok
}

func setAfter(t symlinktree.Reader, path string, stamp symlinktree.Stamp) bool {
	e, _ := t.Entry(path)
	return e.Stamp > stamp && !e.IsDeleted()
}

func attachedAfter(t symlinktree.Reader, r symlinktree.Resource, stamp symlinktree.Stamp, hosts ...string) bool {
	return slices.ContainsFunc(hosts, func(host string) bool {
		attach := schema.Attach.Of(r, host).Read(t)
		return attach.V && attach.Stamp > stamp
	})
}

// Unfinished reports whether a command that begins or ends the membership of host has not finished.
func Unfinished(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	_, begins := Beginning(t, r, host)
	return begins || Leave(t, r, host).State != Obsolete
}

// HasRemains reports whether a deleted resource still has shared links, which nodes without contact have written before
// the deletion. A successor is in the same directory, with its ID or with the placement of a later log.
func HasRemains(t symlinktree.Reader, r symlinktree.Resource) bool {
	deleted := schema.Deleted.Of(r).Read(t)
	if deleted.V <= schema.DeletedWithoutID || schema.Deleting.Of(r).Exists(t) {
		return false
	}
	ordered := int64(schema.Placed.Of(r).Get(t).FirstLog) > schema.MaxNr.Of(r).Get(t)
	if ordered || schema.ResourceID.Of(r).Exists(t) || len(symlinktree.Members(t, r)) > 0 {
		return false
	}
	return slices.ContainsFunc(t.List(r.Dir()), func(e symlinktree.Entry) bool {
		at := schema.Find(e.Path)
		return at.Host == "" && at.Row != schema.MaxNr.Row && e.Stamp < deleted.Stamp
	})
}
