package cluster

import (
	"cmp"
	"context"
	"errors"
	"time"

	"mars/cluster/internal/daemon/peers"
	"mars/cluster/internal/model/buildtag"
	"mars/cluster/internal/model/membership"
	"mars/cluster/internal/model/service"
	"mars/cluster/internal/model/treefault"
	"mars/cluster/internal/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// Digests and compressions that this software can read or write, as the bit mask
// of the features link.
const (
	featureMask  = 0x06_1f0000 // MD5_OLD MD5 CRC32C CRC32 SHA1, LZ4 ZLIB
	digestCRC32C = 0x00_040000
)

// features is what this software can do.
var features = symlinktree.Features{Version: 4, Strategy: 5, Mask: featureMask}

// treeEventTimeout is how long the kernel may take to report a changed directory.
const treeEventTimeout = 10 * time.Second

// catchUp returns when the tree has all links that other processes have written before.
func (n *Node) catchUp() {
	if err := n.tree.CatchUp(treeEventTimeout); err != nil {
		n.log.Warn("cannot read the tree", logkey.Err, err)
	}
}

// answerNudge publishes the present state of this node for a peer that has asked for changes. The tree is read and the
// users of the devices are counted after the question. Questions that arrive during an answer share the next one.
func (n *Node) answerNudge() {
	begun := n.answers.Load()
	n.answerMu.Lock()
	defer n.answerMu.Unlock()
	if !n.answers.CompareAndSwap(begun, begun+1) {
		return
	}
	asked := n.tree.Clock().Now()
	n.catchUp()
	if n.cfg.BlockDevices != nil {
		n.cfg.BlockDevices.Look()
	} else if all, ok := n.cfg.FuseDevices.(interface{ Look() }); ok {
		all.Look()
	} else if n.cfg.FuseDevices != nil { // the released interface FuseMaker has no Look
		for _, w := range n.allWorkers() {
			w.device.Look()
		}
	}
	n.publishHeard()
	n.put(schema.Answered.Of(n.cfg.Node).To(asked))
	n.publishHeartbeat()
}

// publishAnswerSupport creates the link with which this node answers a nudge. Peers that see it do not take a heartbeat
// for an answer. Nodes of the first release do not have the link.
func (n *Node) publishAnswerSupport() {
	if link := schema.Answered.Of(n.cfg.Node); !link.Exists(n.tree) {
		n.put(link.To(peers.PreliminaryStamp))
	}
}

// heardStep is the smallest change that publishHeard publishes.
const heardStep = time.Minute

// publishHeard publishes up to which time this node has contact with all others. The removal of tombstones depends on it,
// and the heartbeat does not tell it. It is published only at the start and when a peer asks for changes, so that it
// causes no traffic in an idle cluster.
func (n *Node) publishHeard() {
	s := n.tree.Snapshot()
	var heard symlinktree.Stamp
	for _, h := range symlinktree.Hosts(s) {
		if at, ok := schema.Time.Of(h).Lookup(s); ok && h != n.cfg.Node && (heard == 0 || at < heard) {
			heard = at
		}
	}
	link := schema.Heard.Of(n.cfg.Node)
	if published, ok := link.Lookup(s); heard > 0 && (!ok || heard < published || heard-published >= symlinktree.Stamp(heardStep)) {
		n.put(link.To(heard))
	}
}

// publishHeartbeat publishes the Lamport time of the node: it shows that the node is alive, and answers nodes that wait
// for changes. The users of the devices and the sizes of the disks are published before.
func (n *Node) publishHeartbeat() { n.writeHeartbeat(true) }

// diskSizeLimit is how long a heartbeat waits for the sizes of the disks.
const diskSizeLimit = 2 * time.Second

// writeHeartbeat publishes the heartbeat on this machine. It sends it to peers only if shared is set.
func (n *Node) writeHeartbeat(shared bool) {
	workers := n.allWorkers()
	for _, w := range workers {
		w.device.PublishUse()
		w.remote.PublishUse()
	}
	n.callTimeouts.diskSizes.Do(diskSizeLimit, func() {
		for _, w := range workers {
			w.resizer.PublishNewDiskSize()
		}
	})
	n.publishSilence()
	n.noteLamportTime()
	switch err := n.tree.WriteHeartbeat(shared); {
	case n.callTimeouts.rootSync.Stuck():
		n.peers.NoteTreeFault(treefault.ErrHangs)
	case err == nil:
		n.peers.NoteTreeWritable()
	case treefault.Is(err):
		n.peers.NoteTreeFault(err)
	default:
		n.log.Error("cannot write link", logkey.Path, schema.Time.Of(n.cfg.Node).Path, logkey.Err, err)
	}
}

func (n *Node) runHeartbeats(ctx context.Context) {
	start, renewed := time.Now(), time.Duration(0)
	tick := time.NewTicker(n.cfg.Heartbeat)
	defer tick.Stop()
	var clock peers.StepWatch
	clock.Stepped(n.cfg.Now())
	beat := func(i int) {
		uptime := time.Since(start).Truncate(n.cfg.Heartbeat) // the time at which this tick was due
		if err := n.renewStatusLinks(renewed, uptime); err != nil {
			n.log.Error("cannot renew the times of the status links", logkey.Err, err)
		}
		renewed = uptime
		if clock.Stepped(n.cfg.Now()) {
			n.peers.GreetAll(ctx)
		}
		n.publishInodes()
		n.writeHeartbeat(n.peers.SharesHeartbeat(i))
		if i%10 == 0 {
			n.publishNodeStatus()
			n.peers.ClearOldProblems()
		}
	}
	for i, written := 1, start; wait.For(ctx, tick.C) == nil; i++ {
		switch {
		case n.callTimeouts.links.Do(heartbeatLimit, func() { beat(i) }):
			written = time.Now()
		case time.Since(written) < n.rootDeadline() && !n.callTimeouts.rootSync.Stuck():
			n.peers.NoteTreeFault(treefault.ErrSlow)
		default:
			n.peers.NoteTreeFault(treefault.ErrHangs)
		}
	}
}

// publishNodeStatus writes those status links of the node that seldom change; unchanged values cost nothing.
func (n *Node) publishNodeStatus() {
	node := n.cfg.Node
	n.pinOwnKey()
	n.warnOfManyLinks()
	n.publishFormerResources()
	n.publishTargets()
	n.publishAllowance()
	n.put(schema.Alive.Of(node).To(true))
	n.put(schema.TreeVersion.Of(node).To("0.1"))
	n.put(schema.Features.Of(node).To(features))
	n.put(schema.Usable.Of(node).To(features))
	tag := buildtag.Of(cmp.Or(n.cfg.Build, "unknown"))
	if err := n.forgetReplicaSizes(); err != nil {
		n.log.Error("cannot delete the links of an earlier run", logkey.Err, err)
	} else if err := buildtag.Announce(n.tree, node, tag); err != nil {
		n.log.Error("cannot publish the capability of this release", logkey.Err, err)
	} else {
		n.put(schema.Verifies.Of(node).To(tag))
		n.put(schema.LogsLayouts.Of(node).To(tag))
		n.put(schema.Forwards.Of(node).To(tag))
		n.put(schema.Forwards2.Of(node).To(tag))
		n.put(schema.FailsOver.Of(node).To(tag))
		n.put(schema.Rejoins.Of(node).To(tag))
		n.put(schema.Archiving.Of(node).To(tag))
		n.put(schema.MeetsWishes.Of(node).To(tag))
		n.put(schema.CopiesSnapshots.Of(node).To(tag))
		n.put(schema.KeepsState.Of(node).To(tag))
		n.put(schema.HoldsMembers.Of(node).To(tag))
		n.put(schema.Buildtag.Of(node).To(tag))
	}
	if tag, ok := schema.Buildtag.Of(node).Lookup(n.tree); ok {
		n.put(schema.WakeSupport.Of(node).To(tag))
		n.put(schema.RunsJobs.Of(node).To(tag))
		n.put(schema.SnapshotSupport.Of(node).To(tag))
		n.put(schema.FeedSupport.Of(node).To(tag))
	}
	n.put(schema.CompatAlivelinks.Of(node).To(false))
	export, _ := n.defaultExport(n.links())
	n.put(schema.DefaultExportInUse.Of(node).To(export))
	n.put(schema.UsedLogDigest.Of(node).To(digestCRC32C))
	n.put(schema.UsedNetDigest.Of(node).To(digestCRC32C))
	n.put(schema.UsedLogCompression.Of(node).To(0))
	n.put(schema.UsedNetCompression.Of(node).To(n.peers.UsedCompression()))
	if link, sent := schema.Sent.Of(node), n.peers.Sent(); sent.Content >= 1<<20 || link.Exists(n.tree) {
		n.put(link.To(sent))
	}
}

// publishAllowance lets marsadm setup see whether this marsd has the present setting allow-services.
func (n *Node) publishAllowance() {
	link := schema.Allowance.Of(n.cfg.Node)
	if digest := service.AllowanceDigest(n.cfg.AllowServices); digest != "" {
		n.put(link.To(digest))
	} else if link.Exists(n.tree) {
		n.put(link.Path, symlinktree.Deleted)
	}
}

// forgetReplicaSizes deletes the recorded sizes if an older release has run here, because that may have enlarged the
// replicas. It has to succeed before this marsd publishes its own version.
func (n *Node) forgetReplicaSizes() error {
	s, node := n.tree.Snapshot(), n.cfg.Node
	if !buildtag.IsOlder(s, node) {
		return nil
	}
	for _, r := range symlinktree.Resources(s) {
		link := schema.ReplicaSize.Of(r, node)
		if !link.Exists(s) {
			continue
		}
		if err := errors.Join(n.tree.Delete(link.Path), n.tree.SyncDir(schema.StatusDir.Of(r, node).Path)); err != nil {
			return err
		}
	}
	return nil
}

// maxListed is how many names fit into a link that lists resources.
const maxListed = 12

// publishFormerResources tells the other nodes what this node still has of ended resources and memberships. They have no
// links of these.
func (n *Node) publishFormerResources() {
	s, node := n.tree.Snapshot(), n.cfg.Node
	publish := func(link *schema.Link[[]string], listed func(symlinktree.Resource) bool) {
		var names []string
		for _, r := range symlinktree.Resources(s) {
			if len(names) < maxListed && listed(r) {
				names = append(names, string(r))
			}
		}
		if len(names) > 0 {
			n.put(link.To(names))
		} else if link.Exists(s) {
			n.put(link.Path, symlinktree.Deleted)
		}
	}
	publish(schema.LastCopies.Of(node), func(r symlinktree.Resource) bool { return trust.KeepsDeleted(s, r, node) })
	publish(schema.FormerDevices.Of(node), func(r symlinktree.Resource) bool {
		return !schema.Disk.Of(r, node).Exists(s) && membership.InUse(s, r, node)
	})
}
