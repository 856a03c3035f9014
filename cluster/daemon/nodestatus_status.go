package daemon

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"mars/cluster/daemon/export"
	"mars/cluster/model/buildtag"
	"mars/cluster/model/membership"
	"mars/cluster/model/message"
	"mars/cluster/model/service"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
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

// publishNodeStatus writes those status links of the node that seldom change; unchanged values cost nothing.
func (p *StatusPublisher) publishNodeStatus() {
	node := p.cfg.Node
	p.cfg.PinOwnKey()
	p.warnOfManyLinks()
	p.PublishFormerResources()
	p.publishTargets()
	p.publishAllowance()
	p.publishSaturation()
	p.put(schema.Alive.Of(node).To(true))
	p.put(schema.TreeVersion.Of(node).To("0.1"))
	p.put(schema.Features.Of(node).To(features))
	p.put(schema.Usable.Of(node).To(features))
	p.publishRelease()
	p.put(schema.CompatAlivelinks.Of(node).To(false))
	p.put(schema.DefaultExportInUse.Of(node).To(p.cfg.DefaultExport()))
	p.put(schema.UsedLogDigest.Of(node).To(digestCRC32C))
	p.put(schema.UsedNetDigest.Of(node).To(digestCRC32C))
	p.put(schema.UsedLogCompression.Of(node).To(0))
	p.put(schema.UsedNetCompression.Of(node).To(p.cfg.Peers.UsedCompression()))
	if link, sent := schema.Sent.Of(node), p.cfg.Peers.Sent(); sent.Content >= 1<<20 || link.Exists(p.cfg.Tree) {
		p.put(link.To(sent))
	}
}

// publishRelease tells which release this marsd is. The link buildtag comes last, because it makes the others valid.
func (p *StatusPublisher) publishRelease() {
	node := p.cfg.Node
	tag := buildtag.Of(cmp.Or(p.cfg.Build, "unknown"))
	if err := buildtag.Announce(p.cfg.Tree, node, tag); err != nil {
		p.cfg.Log.Error("cannot publish the capability of this release", logkey.Err, err)
		return
	}
	for _, feature := range schema.FeatureLinks {
		p.put(feature.Of(node).To(tag))
	}
	p.put(schema.Buildtag.Of(node).To(tag))
}

// publishAllowance lets marsadm setup see whether this marsd has the present setting allow-services.
func (p *StatusPublisher) publishAllowance() {
	link := schema.Allowance.Of(p.cfg.Node)
	if digest := service.AllowanceDigest(p.cfg.AllowServices); digest != "" {
		p.put(link.To(digest))
	} else if link.Exists(p.cfg.Tree) {
		p.put(link.Path, symlinktree.Deleted)
	}
}

// maxListed is how many names fit into a link that lists resources.
const maxListed = 12

// PublishFormerResources tells the other nodes what this node still has of ended resources and memberships. They have no
// links of these.
func (p *StatusPublisher) PublishFormerResources() {
	s, node := p.cfg.Tree.Snapshot(), p.cfg.Node
	publish := func(link *schema.Link[[]string], listed func(symlinktree.Resource) bool) {
		var names []string
		for _, r := range symlinktree.Resources(s) {
			if len(names) < maxListed && listed(r) {
				names = append(names, string(r))
			}
		}
		if len(names) > 0 {
			p.put(link.To(names))
		} else if link.Exists(s) {
			p.put(link.Path, symlinktree.Deleted)
		}
	}
	publish(schema.LastCopies.Of(node), func(r symlinktree.Resource) bool { return trust.KeepsDeleted(s, r, node) })
	publish(schema.FormerDevices.Of(node), func(r symlinktree.Resource) bool {
		return !schema.Disk.Of(r, node).Exists(s) && membership.InUse(s, r, node)
	})
}

// publishTargets tells the other nodes which named backup targets this one has.
func (p *StatusPublisher) publishTargets() {
	targets := archive.Targets{FS: p.cfg.FS, Dir: p.cfg.SecretDir, Node: p.cfg.Node}
	names := targets.Names()
	for at := range schema.Target.Row.In(p.cfg.Tree.List(schema.HostStatusDir.Of(p.cfg.Node).Path)) {
		names = append(names, at.Key)
	}
	for _, name := range names {
		link := schema.Target.Of(p.cfg.Node, name)
		if target, err := targets.Read(name); err == nil {
			p.put(link.To(target.State()))
		} else if link.Exists(p.cfg.Tree) {
			p.put(link.Path, symlinktree.Deleted)
		}
	}
}

// warnOfManyLinks publishes a warning from a fifth of the limit on, which by default is the supported size of a tree.
func (p *StatusPublisher) warnOfManyLinks() {
	s := p.cfg.Tree.Snapshot()
	limit := p.cfg.MaxLinks
	text := ""
	if count, step := s.Total(), max(1, limit/100); count > limit/5 {
		fullest := slices.MaxFunc(s.AllDirs(), func(a, b string) int { return s.Len(a) - s.Len(b) })
		text = fmt.Sprintf("the tree of %s has about %d links, most of them in %s",
			p.cfg.Node, count/step*step, filepath.Join(p.cfg.Root, fullest))
		if count > limit-step {
			text += ", and takes no more from other nodes"
		}
	}
	p.cfg.Messages.Say(message.KeyManyLinks, text)
}

// publishInodes publishes how many inodes are in use. They do not count for the emergency levels: deleting logs frees
// none, because tombstones take their places, and emergency mode would only spoil the replicas.
func (p *StatusPublisher) publishInodes() {
	if percent, known := vfs.UsedInodes(p.cfg.FS, p.cfg.Root); known && p.cfg.Peers.TreeFault().Text == "" {
		p.put(schema.UsedInodes.Of(p.cfg.Node).To(percent))
	}
}

// ResetStaleStatus resets the status links that a killed marsd has left, before the first heartbeat makes them
// credible: there is no device, and no disk is open. is-primary stays until the real end of this node's log is known.
func (p *StatusPublisher) ResetStaleStatus(left *export.Leftovers) {
	node := p.cfg.Node
	for _, r := range symlinktree.Resources(p.cfg.Tree.Snapshot()) {
		var stale []string
		if !left.Has(r) { // else a process may have a device open, and wait for this marsd
			stale = []string{schema.DeviceOn.Of(r, node).Path, schema.OpenCount.Of(r, node).Path}
		}
		for _, flag := range []schema.Flag{schema.IsAttached, schema.IsReplaying, schema.IsCopying, schema.IsSyncing} {
			stale = append(stale, flag.Of(r, node).Path)
		}
		for _, path := range stale {
			if _, ok := p.cfg.Tree.Get(path); ok {
				p.put(path, "0")
			}
		}
	}
}

// RenewAlive gives the link alive the stamp of this start, although a killed marsd has left it on. A failover on another
// node learns from that stamp that this node was down.
func (p *StatusPublisher) RenewAlive() {
	alive := schema.Alive.Of(p.cfg.Node)
	if !alive.Get(p.cfg.Tree) {
		return
	}
	if err := p.cfg.Tree.Touch(alive.To(true)); err != nil {
		p.cfg.Log.Warn("cannot write link", logkey.Path, alive.Path, logkey.Err, err)
	}
}
