package rules

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/model/drill"
	"mars/cluster/model/member"
	"mars/cluster/model/remote"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// Has reports whether a link exists.
func Has(t symlinktree.Reader, path string) bool { _, ok := t.Get(path); return ok }

// DeleteAll deletes those of the links that exist.
func DeleteAll(t symlinktree.Reader, paths ...string) (batch []change.Op) {
	for _, p := range paths {
		if Has(t, p) {
			batch = append(batch, change.Delete(p))
		}
	}
	return batch
}

// Describe returns "PATH is VALUE", for the progress of a wait.
func Describe[T any](t symlinktree.Reader, link *schema.Link[T]) string {
	return link.Path + " is " + OrMissing(link.Text(t))
}

// ReplayError returns the error at which replay has stopped on host; empty if it has not.
func ReplayError(t symlinktree.Reader, r symlinktree.Resource, host string) string {
	if !member.Read(t, r, host).Has(member.ReplayStopped) {
		return ""
	}
	return status.ErrnoText(schema.ReplayCode.Of(r, host).Text(t))
}

// PageSize is the unit of sizes in bytes: they have to be multiples of it.
const PageSize = 4096

// OthersOf returns the other members that have a position, separated by blanks.
func OthersOf(t symlinktree.Reader, r symlinktree.Resource, host string) string {
	return strings.Join(lists.Filter(replayMembers(t, r), func(m string) bool { return m != host }), " ")
}

// OrMissing returns v, or "nothing" if it is empty.
func OrMissing(v string) string {
	if v == "" {
		return "nothing"
	}
	return v
}

// replayMembers returns the members that have a position.
func replayMembers(t symlinktree.Reader, r symlinktree.Resource) []string {
	return lists.Filter(status.Members(t, string(r)), func(m string) bool { return schema.Replay.Of(r, m).Exists(t) })
}

// Words joins a list with blanks; an empty one is "(none)".
func Words(list []string) string {
	if len(list) == 0 {
		return "(none)"
	}
	return strings.Join(list, " ")
}

// hasLinksOf reports whether a resource has links of host. Only then --force can mean that host.
func hasLinksOf(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	return slices.Contains(status.Peers(t, string(r)), host) || len(t.List(schema.TodoDir.Of(r, host).Path)) > 0 ||
		len(t.List(schema.StatusDir.Of(r, host).Path)) > 0
}

// NeedsSync reports whether the disk of host has not been copied completely.
func NeedsSync(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	return member.Read(t, r, host).Disk() == member.Copying
}

// PeersOf returns the members, guests and diskless clients of a resource, or all hosts of the cluster if res is empty,
// without this node.
func PeersOf(t symlinktree.Reader, res, node string) []string {
	list := status.Hosts(t)
	if res != "" {
		list = status.Peers(t, res)
		for _, o := range remote.Attachments(t, symlinktree.Resource(res)) {
			if !slices.Contains(list, o.Host) {
				list = append(list, o.Host)
			}
		}
	}
	return lists.Filter(list, func(h string) bool { return h != node })
}

// MemberDirs returns the directories about a member, which do not exist yet if it is still joining.
func MemberDirs(r symlinktree.Resource, host string) []string {
	return []string{schema.StatusDir.Of(r, host).Path, schema.TodoDir.Of(r, host).Path, schema.HostStatusDir.Of(host).Path}
}

// ResourceDirs returns the directories of one resource.
func ResourceDirs(t symlinktree.Reader, r symlinktree.Resource) []string {
	dirs := []string{r.Dir()}
	for _, d := range t.Dirs(r.Dir()) {
		dirs = append(dirs, filepath.Join(r.Dir(), d))
	}
	return dirs
}

// LiveSnapshots returns the names of the snapshots of host that are still valid, and the users of the first one in use.
// It leaves out that of a scheduled drill, which yields.
func LiveSnapshots(t symlinktree.Reader, r symlinktree.Resource, host string) (names []string, used string) {
	for at := range schema.Snapshot.Row.In(t.List(schema.StatusDir.Of(r, host).Path)) {
		s, ok := schema.Snapshot.Of(r, host, at.Key).Lookup(t)
		if !ok || s.Ended != "" || drill.OwnsSnapshot(at.Key, s.Temporary) {
			continue
		}
		names = append(names, at.Key)
		switch {
		case used != "":
		case s.Users != "":
			used = fmt.Sprintf("snapshot %s is in use on %s: %s", at.Key, host, s.Users)
		case s.Temporary:
			used = fmt.Sprintf("snapshot %s is in use on %s: its command runs", at.Key, host)
		}
	}
	return names, used
}

// deviceNames returns the names of the devices of volumes: db.wal, db.index.
func deviceNames(r symlinktree.Resource, list []volume.Volume) string {
	return strings.Join(lists.Map(list, func(v volume.Volume) string { return volume.DeviceName(r, v.Name) }), ", ")
}
