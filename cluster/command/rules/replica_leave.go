package rules

import (
	"fmt"
	"slices"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/model/refusal"
	"mars/cluster/model/remote"
	"mars/cluster/model/verifystate"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// CheckLeave refuses unless host is a member that is down and not primary. elsewhere is set if the command runs on another host.
func CheckLeave(t symlinktree.Reader, r symlinktree.Resource, host string, elsewhere, force bool) error {
	if MustStartOver(t, r, host, schema.JoinCommand) || isCreating(t, r, host) {
		return nil // marsd has not used the disk
	}
	if !schema.Disk.Of(r, host).Exists(t) && !schema.Replay.Of(r, host).Exists(t) && !force {
		return refusal.NotFound.New("", "%s does not store it", host)
	}
	if status.Unconfirmed(t, string(r), host) {
		return nil // role and switches are those of the machine before it was installed again
	}
	if err := CheckNotPrimary(t, r, host, force); err != nil {
		return err
	}
	if force {
		return nil
	}
	gone := ""
	if elsewhere {
		gone = "; or --force, if marsd will never run on " + host + " again"
	}
	// Not all links in this directory are switches: there are limits and delays, too.
	for _, sw := range []schema.Flag{schema.AllowReplay, schema.Attach, schema.Connect, schema.AllowSync} {
		if link := sw.Of(r, host); link.Get(t) {
			return refusal.New(fmt.Sprintf("marsadm down %s", r)+gone, "switch %s is not off", link.Path)
		}
	}
	for _, state := range []schema.Flag{schema.IsAttached, schema.IsCopying, schema.IsEmergency, schema.IsPrimary,
		schema.IsReplaying, schema.IsSyncing} {
		if link := state.Of(r, host); link.Get(t) {
			return refusal.New(fmt.Sprintf("marsadm down %s, and wait until it is", r)+gone,
				"%s says that it is still at work (%s)", link.Path, link.Text(t))
		}
	}
	return checkNotLast(t, r, host)
}

// checkNotLast refuses to remove the only complete replica: the other members could never become primary.
func checkNotLast(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	complete := func(h string) bool { return CheckSynced(t, r, h) == nil }
	others := strings.Fields(OthersOf(t, r, host))
	if len(others) == 0 || NeedsSync(t, r, host) || slices.ContainsFunc(others, complete) {
		return nil
	}
	return refusal.WouldLoseData.New(
		fmt.Sprintf("marsadm up %s, and wait until view-is-consistent is 1 elsewhere; --force discards the data", r),
		"it has the only complete replica: the initial sync or resync of %s is not finished, or not replayed to its end", strings.Join(others, " and "))
}

// CheckNotPrimary refuses if host is primary. The original waits until old status links do not count any more. Here the caller has asked
// for current ones.
func CheckNotPrimary(t symlinktree.Reader, r symlinktree.Resource, host string, force bool) error {
	p := schema.Primary.Of(r).Get(t)
	if schema.IsPrimary.Of(r, host).Get(t) && !force {
		if p != host && p != "" && p != symlinktree.NoHost {
			return refusal.InUse.New(
				fmt.Sprintf("close the device (marsadm why %s names its users): marsd then demotes the node by itself", r),
				"%s is still its actual primary, beside %s", host, p)
		}
		return refusal.InUse.New(
			fmt.Sprintf("close the device and run marsadm secondary %s, or hand over with marsadm primary %s elsewhere",
				r, r), "%s is its actual primary", host)
	}
	if p == host && !force {
		return refusal.New(fmt.Sprintf("marsadm secondary %s, or hand over with marsadm primary %s elsewhere", r, r),
			"%s is its designated primary", host)
	}
	return nil
}

// PlanLeave removes a member; the first change decides that. The original also removes the directories. Here they stay, for a later join.
func PlanLeave(t symlinktree.Reader, r symlinktree.Resource, host string) []change.Op {
	batch := DeleteAll(t, schema.Disk.Of(r, host).Path, schema.Replay.Of(r, host).Path,
		schema.SyncStatus.Of(r, host).Path, schema.SyncPos.Of(r, host).Path, schema.SkipCheck.Of(r, host).Path,
		schema.VerifyStatus.Of(r, host).Path, schema.SyncSource.Of(r, host).Path,
		schema.Resync.Of(r, host).Path, schema.Faked.Of(r, host).Path, schema.SyncFrom.Of(r, host).Path,
		schema.PreferredSources.Of(r, host).Path, schema.Device.Of(r, host).Path, schema.DiskSize.Of(r, host).Path)
	batch = append(batch, DeleteAll(t, verifystate.Obsolete(t, r, host)...)...)
	for _, dir := range []string{schema.StatusDir.Of(r, host).Path, schema.MemberDefaultsDir.Of(r, host).Path,
		schema.TodoDir.Of(r, host).Path} {
		for _, e := range t.List(dir) {
			if !isLastClientRecord(t, r, e.Path) && !(remote.IsDisklessClient(t, r, host) && remote.IsDeviceLink(e.Path)) {
				batch = append(batch, change.Delete(e.Path))
			}
		}
	}
	return batch
}

// isLastClientRecord reports whether a link records a client that no other member has recorded. The next primary needs it.
func isLastClientRecord(t symlinktree.Reader, r symlinktree.Resource, path string) bool {
	at, ok := schema.Client.Row.Match(path)
	return ok && !slices.ContainsFunc(symlinktree.Members(t, r), func(m string) bool {
		return m != at.Host && schema.Client.Of(r, m, at.Key).Exists(t)
	})
}
