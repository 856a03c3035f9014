package rules

import (
	"maps"
	"path/filepath"
	"slices"

	"mars/cluster/status"
	"mars/internal/admin/change"
	"mars/internal/admin/refusal"
	"mars/symlinktree"
)

// OtherCluster has what a probe has read from another cluster.
type OtherCluster struct {
	UUID      string
	IPs       map[string]string
	Resources []string
}

// ReadProbe returns the result of a probe, which marsd writes below probe-H.
func ReadProbe(t status.Tree, host string) OtherCluster {
	f := OtherCluster{IPs: map[string]string{}}
	for _, e := range t.List("probe-" + host) {
		name := filepath.Base(e.Path)
		if h, ok := symlinktree.HostOf(name, "ip"); ok {
			f.IPs[h] = e.Value
		} else if r, ok := symlinktree.HostOf(name, "resource"); ok {
			f.Resources = append(f.Resources, r)
		} else if name == "uuid" {
			f.UUID = e.Value
		}
	}
	slices.SortFunc(f.Resources, status.NaturalCompare)
	return f
}

// CheckMerge refuses a merge if both clusters use a name for different hosts, or for resources. The original requires common names
// instead.
func CheckMerge(t status.Tree, f OtherCluster) error {
	for _, h := range status.Hosts(t) {
		if ip, ok := t.Get(symlinktree.IPPath(h)); ok && f.IPs[h] != "" && f.IPs[h] != ip {
			return refusal.Exists.New("rename one of them", "both clusters have a host %s: %s here, %s there", h, ip, f.IPs[h])
		}
	}
	var both []string
	for _, r := range f.Resources {
		if Has(t, symlinktree.Resource(r).SizePath()) {
			both = append(both, r)
		}
	}
	if len(both) > 0 {
		return refusal.Exists.New("leave and create one of each pair under another name", "both clusters have resources named: %s", Words(both))
	}
	return nil
}

// MergeRequest returns the path of the link that lets marsd connect to a node of another cluster.
func MergeRequest(node string) string { return symlinktree.LocalPath(node, "merge") }

// PlanMerge starts a merge. Nodes that are down now keep the uuid of their old cluster; the links with both uuids admit them later.
func PlanMerge(t status.Tree, node, peer, addr, uuid string, f OtherCluster) []change.Op {
	batch := []change.Op{
		change.Set(symlinktree.TodoGlobalPath("uuid-"+uuid), "1"),
		change.Set(symlinktree.TodoGlobalPath("uuid-"+f.UUID), "1"),
	}
	if !Has(t, symlinktree.IPPath(peer)) {
		stamp := Preliminary
		if e, ok := t.Entry(symlinktree.IPPath(peer)); ok && e.Stamp < endOfPreliminary {
			stamp = max(stamp, e.Stamp+1) // an earlier merge was cancelled
		}
		batch = append(batch, change.SetAt(symlinktree.IPPath(peer), addr, stamp))
	}
	return append(batch, change.Set(MergeRequest(node), peer)) // after this marsd can fetch the address that the peer has in its cluster
}

// PlanUnmerge cancels PlanMerge. It returns nil if links of the other cluster have arrived already. before is the tree from before the
// merge. Any real link with the address of the peer is newer than the tombstone that is written here.
func PlanUnmerge(before, t status.Tree, peer string, f OtherCluster) (batch []change.Op) {
	uuid, _ := before.Get(symlinktree.UUIDPath)
	if now, _ := t.Get(symlinktree.UUIDPath); now != uuid {
		return nil
	}
	for _, h := range slices.Sorted(maps.Keys(f.IPs)) {
		e, _ := t.Entry(symlinktree.IPPath(h))
		if Has(t, e.Path) && !Has(before, e.Path) && e.Stamp >= endOfPreliminary {
			return nil
		}
	}
	for _, u := range []string{uuid, f.UUID} {
		if path := symlinktree.TodoGlobalPath("uuid-" + u); Has(t, path) && !Has(before, path) {
			batch = append(batch, change.Delete(path))
		}
	}
	if e, ok := t.Entry(symlinktree.IPPath(peer)); ok && Has(t, e.Path) && !Has(before, e.Path) {
		batch = append(batch, change.SetAt(e.Path, symlinktree.Deleted, e.Stamp+1))
	}
	return batch
}
