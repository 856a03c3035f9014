package rules

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/model/history"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/logfile"
	"mars/symlinktree"
)

// CheckDelete refuses to delete a resource with members, unless forced. An unfinished creation has none.
func CheckDelete(t symlinktree.Reader, r symlinktree.Resource, force bool) error {
	peers := slices.DeleteFunc(status.Peers(t, string(r)), func(m string) bool { return isCreating(t, r, m) })
	if len(peers) > 0 && !force {
		return refusal.InUse.New(fmt.Sprintf("marsadm leave-resource %s on each of them (deactivate guests), or --force",
			r), "it is still in use by: %s", Words(peers))
	}
	return nil
}

// DeletionLoss describes the members of a resource that is deleted although it has some.
func DeletionLoss(t symlinktree.Reader, r symlinktree.Resource) string {
	var members []string
	for _, m := range symlinktree.Members(t, r) {
		text := m + ": disk " + DiskWords(t, r, m)
		if schema.IsPrimary.Of(r, m).Get(t) {
			text += fmt.Sprintf(", primary, open clients: %d", schema.OpenCount.Of(r, m).Get(t))
		}
		members = append(members, text)
	}
	bytes := DataSize(t, r)
	return fmt.Sprintf("%s with %d bytes (%s) is taken from its members; their disks stay as they are. %s",
		r, bytes, wording.HumanNumber(float64(bytes)), strings.Join(members, "; "))
}

// CheckDeviceClosed refuses to delete a resource while its device is open. explicit is set by --force --force and overrides that.
func CheckDeviceClosed(t symlinktree.Reader, r symlinktree.Resource, explicit bool) error {
	for _, m := range symlinktree.Members(t, r) {
		if n := schema.OpenCount.Of(r, m).Get(t); n > 0 && !explicit {
			return refusal.InUse.New(
				fmt.Sprintf("close the device, or --force --force: then it vanishes as soon as its clients have "+
					"closed it, and nothing replicates what they write until then; marsadm why %s names them", r),
				"its device on %s is open (%d)", m, n)
		}
	}
	if explicit {
		return nil
	}
	return CheckNoAttachment(t, r)
}

// UnwrittenLoss describes the writes that the disk of a member lacks when its logs are deleted; "" if it has all.
func UnwrittenLoss(c *status.Context, host string) string {
	t, r := c.Tree, c.Resource()
	rest := c.Amounts(host).WorkRest()
	switch {
	case isCreating(t, r, host):
	case NeedsSync(t, r, host) || status.Unconfirmed(t, c.Res, host):
		return fmt.Sprintf("the disk of %s lacks data: it is no complete copy", host)
	case schema.IsAttached.Of(r, host).Get(t) || schema.IsPrimary.Of(r, host).Get(t) || schema.LogRecovered.Of(r, host).Is(t, false),
		host != c.Node && schema.Attach.Of(r, host).Get(t) && c.Silent(host):
		return fmt.Sprintf("the disk of %s can lack the last writes, because %[1]s has not confirmed their writeback. "+
			"They are lost with the log, unless its marsd has the disk open and completes that", host)
	case rest > 0:
		return fmt.Sprintf("the disk of %s lacks the writes in the last %s of the log", host, wording.SizeText(rest))
	case slices.ContainsFunc(symlinktree.Members(t, r), func(m string) bool { return m != host && history.Read(t, r).HasUnlogged(m, host) }):
		return fmt.Sprintf("the disk of %s lacks the writes since emergency mode", host)
	}
	return ""
}

// PlanDelete deletes all links and logs of the resource except maxnr, which keeps the log numbers of a new resource of this name apart
// from the old ones. The link that decides the deletion is the first change. The memberships follow, because a host that is no member
// does not write its status again.
func PlanDelete(t symlinktree.Reader, r symlinktree.Resource, logs []logfile.Info) []change.Op {
	var first, batch []change.Op
	id := schema.ResourceID.Of(r)
	deleted := schema.Deleted.Of(r)
	announced := schema.Deleting.Of(r)
	if len(symlinktree.Members(t, r)) > 0 || announced.Exists(t) {
		first = append(first, change.Set(deleted.To(max(id.Get(t), deleted.Get(t), schema.DeletedWithoutID))))
	}
	if highest := max(1, highestLog(t, r, logs)); highest > schema.MaxNr.Of(r).Get(t) {
		first = append(first, change.Set(schema.MaxNr.Of(r).To(highest)))
	}
	for _, dir := range t.Dirs(r.Dir()) {
		for _, e := range t.List(filepath.Join(r.Dir(), dir)) {
			if symlinktree.Replicated(e.Path) && e.Path != deleted.Path && e.Path != announced.Path && !schema.Release.Row.Matches(e.Path) {
				batch = append(batch, change.Delete(e.Path))
			}
		}
	}
	for _, l := range logs {
		batch = append(batch, change.Delete(schema.Log.For(r, l.Name).Path))
	}
	for _, e := range t.List(r.Dir()) {
		if schema.Disk.Row.Matches(e.Path) {
			first = append(first, change.Delete(e.Path))
		} else if e.Path != schema.MaxNr.Of(r).Path {
			batch = append(batch, change.Delete(e.Path))
		}
	}
	return append(first, batch...)
}
