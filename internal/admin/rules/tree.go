package rules

import (
	"slices"
	"strings"

	"mars/cluster/status"
	"mars/internal/admin/change"
	"mars/internal/growth"
	"mars/symlinktree"
)

// Has reports whether a link exists.
func Has(t status.Tree, path string) bool { _, ok := t.Get(path); return ok }

// DeleteAll deletes those of the links that exist.
func DeleteAll(t status.Tree, paths ...string) (batch []change.Op) {
	for _, p := range paths {
		if Has(t, p) {
			batch = append(batch, change.Delete(p))
		}
	}
	return batch
}

// Value returns the value of a link, "" if it is missing.
func Value(t status.Tree, path string) string {
	v, _ := t.Get(path)
	return v
}

func isAttached(t status.Tree, r symlinktree.Resource, host string) bool {
	v, _ := t.Get(r.ActualPath(host, "is-attached"))
	return symlinktree.Switch(v)
}

// PageSize is the unit of sizes in bytes: they have to be multiples of it.
const PageSize = 4096

func openClients(t status.Tree, r symlinktree.Resource, host string) int64 {
	v, _ := t.Get(r.ActualPath(host, "open-count"))
	return symlinktree.LeadingInt(v)
}

// OthersOf returns the other members that have a position, separated by blanks.
func OthersOf(t status.Tree, r symlinktree.Resource, host string) string {
	var out []string
	for _, m := range replayMembers(t, r) {
		if m != host {
			out = append(out, m)
		}
	}
	return strings.Join(out, " ")
}

// OrMissing returns v, or "nothing" if it is empty.
func OrMissing(v string) string {
	if v == "" {
		return "nothing"
	}
	return v
}

// replayMembers returns the members that have a position.
func replayMembers(t status.Tree, r symlinktree.Resource) []string {
	var out []string
	for _, m := range status.Members(t, string(r)) {
		if Has(t, r.ReplayPath(m)) {
			out = append(out, m)
		}
	}
	return out
}

// Words joins a list with blanks; an empty one is "(none)".
func Words(list []string) string {
	if len(list) == 0 {
		return "(none)"
	}
	return strings.Join(list, " ")
}

// hasLinksOf reports whether a resource has links of host. Only then --force can mean that host.
func hasLinksOf(t status.Tree, r symlinktree.Resource, host string) bool {
	return slices.Contains(status.Peers(t, string(r)), host) || len(t.List(r.TodoDir(host))) > 0 || len(t.List(r.ActualDir(host))) > 0
}

// NeedsSync reports whether the disk of host has not been copied completely.
func NeedsSync(t status.Tree, r symlinktree.Resource, host string) bool {
	pos, _ := t.Get(r.SyncStatusPath(host))
	return symlinktree.LeadingInt(pos) < growth.Read(t, r, host).Replica
}

// PeersOf returns the members and guests of a resource, or all hosts of the cluster if res is empty, without this node.
func PeersOf(t status.Tree, res, node string) []string {
	list := status.Hosts(t)
	if res != "" {
		list = status.Peers(t, res)
	}
	var out []string
	for _, h := range list {
		if h != node {
			out = append(out, h)
		}
	}
	return out
}

func isPrimary(t status.Tree, r symlinktree.Resource, host string) bool {
	return symlinktree.Switch(Value(t, r.ActualPath(host, "is-primary")))
}
