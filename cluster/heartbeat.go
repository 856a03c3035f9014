package cluster

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"mars/cluster/internal/peers"
	"mars/internal/buildtag"
	"mars/internal/treefault"
	"mars/symlinktree"
)

// Digests and compressions that this software can read or write, as the bit mask
// of the features link.
const (
	featureMask   = 0x06_1f0000 // MD5_OLD MD5 CRC32C CRC32 SHA1, LZ4 ZLIB
	digestCRC32C  = 0x00_040000
	featuresValue = "4,5"
)

// treeEventTimeout is how long the kernel may take to report a changed directory.
const treeEventTimeout = 10 * time.Second

// answerNudge publishes the present state of this node for a peer that has asked for news. The tree is read and the
// users of the devices are counted after the question.
func (n *Node) answerNudge() {
	n.answerMu.Lock()
	defer n.answerMu.Unlock()
	asked := n.tree.Clock().Now()
	if err := n.tree.CatchUp(treeEventTimeout); err != nil {
		n.log.Warn("cannot read the tree", keyErr, err)
	}
	if n.cfg.BlockDevices != nil {
		n.cfg.BlockDevices.Look()
	} else if n.cfg.FuseDevices != nil {
		for _, w := range n.allWorkers() {
			w.device.Look()
		}
	}
	n.publishHeard()
	n.put(symlinktree.ActualPath(n.cfg.Node, symlinktree.AnsweredLink), asked.String())
	n.publishHeartbeat()
}

// publishAnswerSupport creates the link with which this node answers a nudge. Peers that see it do not take a heartbeat
// for an answer. Nodes of the first release do not have the link.
func (n *Node) publishAnswerSupport() {
	path := symlinktree.ActualPath(n.cfg.Node, symlinktree.AnsweredLink)
	if _, ok := n.tree.Get(path); !ok {
		n.put(path, peers.PreliminaryStamp.String())
	}
}

// heardStep is the smallest change that publishHeard publishes.
const heardStep = time.Minute

// publishHeard publishes up to which time this node has news of all others. The removal of tombstones depends on it,
// and the heartbeat does not tell it. It is published only at the start and when a peer asks for news, so that it
// causes no traffic in an idle cluster.
func (n *Node) publishHeard() {
	s := n.tree.Snapshot()
	var heard symlinktree.Stamp
	for _, h := range symlinktree.Hosts(s) {
		v, _ := s.Get(symlinktree.ActualPath(h, "time"))
		if at, err := symlinktree.ParseStamp(v); err == nil && h != n.cfg.Node && (heard == 0 || at < heard) {
			heard = at
		}
	}
	path := symlinktree.ActualPath(n.cfg.Node, symlinktree.HeardLink)
	v, _ := s.Get(path)
	if published, err := symlinktree.ParseStamp(v); heard > 0 && (err != nil || heard < published || heard-published >= symlinktree.Stamp(heardStep)) {
		n.put(path, heard.String())
	}
}

// publishHeartbeat publishes the Lamport time of the node: the sign of life, and the answer to nodes that wait for
// news. The users of the devices and the sizes of the disks are published before.
func (n *Node) publishHeartbeat() { n.writeHeartbeat(true) }

// writeHeartbeat is publishHeartbeat, but sends the heartbeat to peers only if shared is set.
func (n *Node) writeHeartbeat(shared bool) {
	for _, w := range n.allWorkers() {
		w.device.PublishUse()
		w.publishNewDiskSize()
	}
	n.publishSilence()
	n.noteLamportTime()
	switch err := n.tree.WriteHeartbeat(shared); {
	case err == nil:
		n.peers.NoteTreeWritable()
	case treefault.Is(err):
		n.peers.NoteTreeFault(err)
	default:
		n.log.Error("cannot write link", keyPath, symlinktree.ActualPath(n.cfg.Node, "time"), keyErr, err)
	}
}

func (n *Node) runHeartbeats(ctx context.Context) {
	start, renewed := time.Now(), time.Duration(0)
	tick := time.NewTicker(n.cfg.Heartbeat)
	defer tick.Stop()
	var clock peers.StepWatch
	clock.Stepped(n.cfg.Now())
	for i := 1; ; i++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		uptime := time.Since(start).Truncate(n.cfg.Heartbeat) // the time at which this tick was due
		if err := n.renewStatusLinks(renewed, uptime); err != nil {
			n.log.Error("cannot renew signs of life", keyErr, err)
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
}

// publishNodeStatus writes those status links of the node that seldom change; unchanged values cost nothing.
func (n *Node) publishNodeStatus() {
	put := func(name, value string) { n.put(symlinktree.ActualPath(n.cfg.Node, name), value) }
	put("alive", "1")
	put("tree", "0.1")
	features := fmt.Sprintf("%s,0x%08x", featuresValue, featureMask)
	put("features", features)
	put("usable", features)
	if err := n.forgetReplicaSizes(); err != nil {
		n.log.Error("cannot delete the links of an earlier run", keyErr, err)
	} else {
		put("buildtag", buildtag.Of(cmp.Or(n.cfg.Build, "unknown")))
	}
	put("compat-alivelinks", "0")
	export, _ := n.defaultExport(n.links())
	put(symlinktree.DefaultExportLink, export)
	put("used-log-digest", strconv.Itoa(digestCRC32C))
	put("used-net-digest", strconv.Itoa(digestCRC32C))
	put("used-log-compression", "0")
	put("used-net-compression", strconv.Itoa(n.peers.UsedCompression()))
}
