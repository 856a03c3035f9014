package rules

import (
	"net"
	"net/netip"
	"slices"
	"strconv"

	"mars/cluster/command/change"
	"mars/cluster/model/failover"
	"mars/cluster/model/message"
	"mars/cluster/model/refusal"
	"mars/cluster/model/remote"
	"mars/cluster/model/trust"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// The code in admission*.go decides whether a node may create, join, leave or merge a cluster, and plans the changes of
// the tree. It does no I/O; package ops carries the plans out.

// TreeVersion is the version of marsadm in the numbering of the original. It is also published as a link.
const TreeVersion = "2.9"

// Preliminary is the stamp of links that are written before the node has the tree of its cluster. Any link of the cluster is newer and
// replaces them. Stamps from endOfPreliminary on are real times.
const (
	Preliminary      = symlinktree.Stamp(1_000_000_000)
	endOfPreliminary = 100 * Preliminary
)

// clusterDirs makes the directories of a node without resources.
func clusterDirs(host string) []change.Op {
	return change.Mkdirs(schema.AddressDir, schema.UserspaceDir, schema.DefaultsDir, schema.HostDefaultsDir.Of(host),
		schema.OrdersDir, schema.HostStatusDir.Of(host))
}

// HostDefaults sets the defaults of a new host.
func HostDefaults(host string) []change.Op {
	return []change.Op{
		change.Set(schema.SyncLimit.Of(host).To(0)),
		change.Set(schema.SyncOrder.Of(host).ToEmpty()),
	}
}

// PlanCreateCluster makes a cluster of one host. With invitedOnly, the cluster secret alone admits no further node.
func PlanCreateCluster(host, ip string, invitedOnly bool, now symlinktree.Stamp) []change.Op {
	batch := append(clusterDirs(host),
		change.Set(schema.AdmVersion.Of(host).To(TreeVersion)),
		change.Set(schema.UUID.To(host+"_"+now.String())))
	if invitedOnly {
		batch = append(batch, change.Set(schema.TokenRequired.To(true)))
	}
	batch = append(batch, HostDefaults(host)...)
	return append(batch, change.Set(schema.Address.Of(host).To(ip)))
}

// CheckAddress accepts ADDR, ADDR:PORT and [ADDR6]:PORT.
func CheckAddress(v string) error {
	host := v
	if h, port, err := net.SplitHostPort(v); err == nil {
		if n, err := strconv.ParseUint(port, 10, 16); err == nil && n != 0 {
			host = h
		}
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return refusal.Usage("%q is not an address: ADDR, ADDR:PORT or [ADDR6]:PORT", v)
	}
	if err := symlinktree.CheckZone(ip); err != nil {
		return refusal.Usage("%v", err)
	}
	return nil
}

// JoinInput has what a plan for joining a cluster depends on beside the tree.
type JoinInput struct {
	Host, IP     string
	Peer, PeerIP string // PeerIP is empty if it must be known already
	Force        bool
}

// CheckJoinCluster refuses a join that cannot work.
func CheckJoinCluster(t symlinktree.Reader, in JoinInput) error {
	switch uuid, ok := t.Get(schema.UUID.Path); {
	case in.Peer == in.Host:
		return refusal.New("name a node of the cluster that this one is to join", "a node cannot join itself")
	case ok && uuid != symlinktree.AnyUUID:
		return refusal.Exists.New("leave it first (marsadm leave-cluster), stop marsd, empty its root and start it",
			"%s is a member of a cluster already: uuid %s", in.Host, uuid)
	}
	if list := status.Resources(t); len(list) > 0 && !in.Force && !JoinPending(t) { // otherwise they come from the cluster that is being joined
		return refusal.New("stop marsd, empty its root and start it; or --force to keep them", "there are resources here: %s", Words(list))
	}
	known, ok := t.Get(schema.Address.Of(in.Peer).Path)
	if ok && in.PeerIP != "" && known != in.PeerIP && !JoinPending(t) {
		return refusal.New("give the right one, or none", "%s is known at %s, not %s", in.Peer, known, in.PeerIP)
	}
	return nil
}

// JoinPending reports whether this node has asked to join a cluster and does not have its tree yet. The peer and addresses of that
// request may be wrong.
func JoinPending(t symlinktree.Reader) bool {
	uuid := schema.UUID.Get(t)
	return uuid == symlinktree.AnyUUID
}

// PlanCancelJoin deletes the links that a pending join-cluster has written, except those in keep. The stamps of the tombstones are
// preliminary, too, so that a link of the cluster that is joined later wins. Addresses that have come from a cluster stay: a tombstone
// would take those nodes out of it.
func PlanCancelJoin(t symlinktree.Reader, paths []string, keep ...string) []change.Op {
	var batch []change.Op
	for _, p := range paths {
		e, ok := t.Entry(p)
		if _, live := t.Get(p); ok && live && !slices.Contains(keep, p) && (p == schema.UUID.Path || e.Stamp < endOfPreliminary) {
			batch = append(batch, change.SetAt(p, symlinktree.Deleted, e.Stamp+1))
		}
	}
	return batch
}

// AddressPaths returns the paths of the address links of all hosts.
func AddressPaths(t symlinktree.Reader) []string {
	return lists.Map(status.Hosts(t), func(h string) string { return schema.Address.Of(h).Path })
}

// PlanJoinCluster writes the links with which marsd finds the peer. Their stamps are preliminary.
func PlanJoinCluster(t symlinktree.Reader, in JoinInput) []change.Op {
	batch := clusterDirs(in.Host)
	if JoinPending(t) { // the earlier request may have named another peer
		batch = append(batch, PlanCancelJoin(t, AddressPaths(t), schema.Address.Of(in.Host).Path, schema.Address.Of(in.Peer).Path)...)
	}
	if e := schema.UUID.Read(t); e.State == schema.Missing {
		batch = append(batch, change.SetAt(schema.UUID.Path, symlinktree.AnyUUID, max(Preliminary, e.Stamp+1)))
	}
	for _, o := range []change.Op{
		change.SetAt(schema.Address.Of(in.Host).Path, in.IP, Preliminary),
		change.SetAt(schema.Address.Of(in.Peer).Path, in.PeerIP, Preliminary),
		change.SetAt(schema.AdmVersion.Of(in.Host).Path, TreeVersion, Preliminary),
	} {
		old, known := t.Get(o.Path)
		if o.Value == "" || (known && (old == o.Value || !JoinPending(t))) {
			continue
		}
		if e, was := t.Entry(o.Path); was {
			o.Stamp = max(o.Stamp, e.Stamp+1)
		}
		batch = append(batch, o)
	}
	return batch
}

// CheckLeaveCluster refuses to leave the cluster while host is a member of resources, has a device open or votes, unless forced.
func CheckLeaveCluster(t symlinktree.Reader, host string, force bool) error {
	mine := lists.Filter(status.Resources(t), func(r string) bool {
		return schema.Disk.Of(symlinktree.Resource(r), host).Exists(t)
	})
	if len(mine) > 0 && !force {
		return refusal.InUse.New("marsadm leave-resource first, or --force", "%s is a member of resources: %s", host, Words(mine))
	}
	open := lists.Filter(status.Resources(t), func(r string) bool { return schema.OpenOrder.Of(symlinktree.Resource(r), host).Exists(t) })
	if len(open) > 0 && !force {
		return refusal.InUse.New("marsadm close-device first, or --force", "%s has devices open: %s", host, Words(open))
	}
	if failover.IsVoter(t, host) && !force {
		return refusal.InUse.New("marsadm set-voters without it first, or --force", "%s is a voter", host)
	}
	if !schema.Address.Of(host).Exists(t) && !force {
		return refusal.NotFound.New("", "%s is not a member of the cluster", host)
	}
	return nil
}

// PlanLeaveCluster revokes the key of host, and deletes its address and the messages about it. node is the machine on which the operation runs.
func PlanLeaveCluster(t symlinktree.Reader, host, node string) []change.Op {
	batch := planForgetAttachments(t, host)
	for _, h := range status.Hosts(t) {
		from := message.OfNode(h)
		for _, key := range []string{message.KeyConnection + host, message.KeyLinksRefused + host} {
			if h != host {
				batch = append(batch, DeleteAll(t, from.Link(key), from.ReasonLink(key))...)
			}
		}
	}
	if host != node {
		// A dead host cannot delete its own status links.
		for _, e := range t.List(schema.HostStatusDir.Of(host).Path) {
			batch = append(batch, change.Delete(e.Path))
		}
	}
	batch = append(batch, DeleteAll(t, schema.Evacuated.Of(host).Path, schema.Drained.Of(host).Path)...)
	return append(append(batch, PlanRevoke(t, host)...), change.Delete(schema.Address.Of(host).Path))
}

// planForgetAttachments deletes the links of a diskless client, because they would apply again if a node of that name
// joins. Its client records stay, like those of a member.
func planForgetAttachments(t symlinktree.Reader, host string) (batch []change.Op) {
	for _, r := range symlinktree.Resources(t) {
		batch = append(batch, DeleteAll(t, schema.OpenOrder.Of(r, host).Path, schema.Opened.Of(r, host).Path, schema.Guests.Of(r, host).Path)...)
		for _, e := range t.List(schema.StatusDir.Of(r, host).Path) {
			if remote.IsDeviceLink(e.Path) && !schema.Client.Row.Matches(e.Path) {
				batch = append(batch, change.Delete(e.Path))
			}
		}
	}
	return batch
}

// JoinedCluster reports whether join-cluster with this peer has been carried out.
func JoinedCluster(t symlinktree.Reader, in JoinInput) bool {
	uuid := schema.UUID.Get(t)
	ip, known := t.Get(schema.Address.Of(in.Peer).Path)
	inCluster := uuid != "" && uuid != symlinktree.AnyUUID
	knowsPeer := in.Peer != in.Host && known && (in.PeerIP == "" || in.PeerIP == ip)
	return inCluster && knowsPeer && schema.Address.Of(in.Host).Exists(t)
}

// PlanRevoke revokes the key of a host, if it has one.
func PlanRevoke(t symlinktree.Reader, host string) []change.Op {
	link := schema.Key.Of(host)
	if key := link.Get(t); key.Key != "" && !key.Revoked {
		return []change.Op{change.Set(link.To(schema.NodeKey{Key: key.Key, Revoked: true}))}
	}
	return nil
}

// PlanExclude revokes the key of host by a command on node. An excluded host still has the cluster secret, with which it
// could join under a new name. So the cluster admits only invited nodes from then on, unless an administrator has set the
// admission. A node that revokes its own key leaves of its own accord, which changes no setting.
func PlanExclude(t symlinktree.Reader, host, node string) []change.Op {
	var batch []change.Op
	isExcluded := host != node && schema.Key.Of(host).Exists(t)
	if isExcluded && !schema.TokenRequired.Exists(t) {
		batch = append(batch, change.Set(schema.TokenRequired.To(true)))
	}
	return append(batch, PlanRevoke(t, host)...)
}

// CheckPinned refuses what depends on the keys of all nodes while a node has none.
func CheckPinned(t symlinktree.Reader) error {
	if old := trust.Unpinned(t); len(old) > 0 {
		return refusal.New("start marsd there", "the present marsd has not run on %s yet", Words(old))
	}
	return nil
}
