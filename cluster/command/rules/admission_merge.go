package rules

import (
	"maps"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// OtherCluster has what a probe has read from another cluster.
type OtherCluster struct {
	UUID      string
	IPs       map[string]string
	Resources []string
}

// ReadProbe returns the result of a probe, which marsd writes below probe-H.
func ReadProbe(t symlinktree.Reader, host string) OtherCluster {
	f := OtherCluster{UUID: schema.ProbedUUID.Of(host).Get(t), IPs: map[string]string{}}
	links := t.List(schema.ProbeDir.Of(host).Path)
	for at, e := range schema.ProbedAddress.Row.In(links) {
		f.IPs[at.Peer] = e.Value
	}
	for at := range schema.ProbedResource.Row.In(links) {
		f.Resources = append(f.Resources, string(at.Res))
	}
	slices.SortFunc(f.Resources, status.NaturalCompare)
	return f
}

// CheckMerge refuses a merge if both clusters use a name for different hosts, or for resources. The original requires common names
// instead.
func CheckMerge(t symlinktree.Reader, f OtherCluster) error {
	for _, h := range status.Hosts(t) {
		if ip := schema.Address.Of(h).Get(t); ip != "" && f.IPs[h] != "" && f.IPs[h] != ip {
			return refusal.Exists.New("rename one of them", "both clusters have a host %s: %s here, %s there", h, ip, f.IPs[h])
		}
	}
	both := lists.Filter(f.Resources, func(r string) bool { return schema.Size.Of(symlinktree.Resource(r)).Exists(t) })
	if len(both) > 0 {
		return refusal.Exists.New("leave and create one of each pair under another name",
			"both clusters have resources named: %s", Words(both))
	}
	return nil
}

// PlanMerge starts a merge. Nodes that are down now keep the uuid of their old cluster; the links with both uuids admit them later.
func PlanMerge(t symlinktree.Reader, node, peer, addr, uuid string, f OtherCluster) []change.Op {
	batch := []change.Op{
		change.Set(schema.MergedUUID.Of(uuid).To("1")),
		change.Set(schema.MergedUUID.Of(f.UUID).To("1")),
	}
	if !schema.Address.Of(peer).Exists(t) {
		stamp := Preliminary
		if e, ok := t.Entry(schema.Address.Of(peer).Path); ok && e.Stamp < endOfPreliminary {
			stamp = max(stamp, e.Stamp+1) // an earlier merge was cancelled
		}
		batch = append(batch, change.SetAt(schema.Address.Of(peer).Path, addr, stamp))
	}
	// after this marsd can fetch the address that the peer has in its cluster
	return append(batch, change.Set(schema.Merge.Of(node).To(peer)))
}

// PlanUnmerge cancels PlanMerge. It returns nil if links of the other cluster have arrived already. before is the tree from before the
// merge. Any real link with the address of the peer is newer than the tombstone that is written here.
func PlanUnmerge(before, t symlinktree.Reader, peer string, f OtherCluster) (batch []change.Op) {
	uuid := schema.UUID.Get(before)
	if schema.UUID.Get(t) != uuid {
		return nil
	}
	for _, h := range slices.Sorted(maps.Keys(f.IPs)) {
		e, _ := t.Entry(schema.Address.Of(h).Path)
		if Has(t, e.Path) && !Has(before, e.Path) && e.Stamp >= endOfPreliminary {
			return nil
		}
	}
	for _, u := range []string{uuid, f.UUID} {
		if path := schema.MergedUUID.Of(u).Path; Has(t, path) && !Has(before, path) {
			batch = append(batch, change.Delete(path))
		}
	}
	if e, ok := t.Entry(schema.Address.Of(peer).Path); ok && Has(t, e.Path) && !Has(before, e.Path) {
		batch = append(batch, change.SetAt(e.Path, symlinktree.Deleted, e.Stamp+1))
	}
	return batch
}
