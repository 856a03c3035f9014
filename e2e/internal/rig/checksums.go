//go:build e2e

package rig

import (
	"path/filepath"
	"regexp"
	"strconv"

	"mars/internal/format/schema"
	"mars/symlinktree"
)

// AwaitChecksums waits until each block of r0 has a checksum on these members. A bit that flips earlier can become part
// of the content.
func AwaitChecksums(members ...*Node) {
	members[0].T.Helper()
	AwaitChecksumsOf("r0", members...)
}

// AwaitChecksumsOf is AwaitChecksums for any resource.
func AwaitChecksumsOf(res string, members ...*Node) {
	members[0].T.Helper()
	for _, n := range members {
		path, complete := schema.ChecksumsCovered.Of(symlinktree.Resource(res), n.Name).To(schema.ChecksumCoverage{Percent: 100})
		n.WaitFor("has all checksums of "+res, func() bool { return n.Link(path) == complete })
	}
}

// TurnChecksumsOff returns when these members of r0 check no read any more, for a test in which a wrong block has to
// stay on a disk.
func TurnChecksumsOff(members ...*Node) {
	members[0].T.Helper()
	AwaitChecksums(members...) // otherwise a missing file would not tell that a member follows the setting
	members[0].Adm("set-checksums", "r0", "off")
	for _, n := range members {
		n.WaitFor("has dropped its checksums", func() bool {
			return !n.HasChecksumFile() && n.Link(schema.ChecksumsCovered.Of("r0", n.Name).Path) == ""
		})
	}
}

// HasChecksumFile reports whether the checksums of r0 take space on the node.
func (n *Node) HasChecksumFile() bool {
	return Exists(filepath.Join(n.Root(), schema.ChecksumIndexFile.Of("r0", n.Name).Path))
}

// HasScrubChecksums reports whether the node has the complete scrub checksums of r0 that the versions 0.6 and 0.7 store.
func (n *Node) HasScrubChecksums() bool {
	return len(n.ResourceFiles("local-*/agreed")) == 1 && len(n.ResourceFiles("local-*/agreed-scan")) == 0
}

var healedMetric = regexp.MustCompile(`(?m)^mars_healed_blocks_total\{resource="r0"\} (\d+)$`)

// HealedBlocks returns the metric of the blocks of r0 that the node has healed; 0 if it shows none. It needs ServeWeb.
func (n *Node) HealedBlocks() int {
	_, metrics, _ := n.Web("/metrics")
	match := healedMetric.FindStringSubmatch(metrics)
	if match == nil {
		return 0
	}
	count, _ := strconv.Atoi(match[1])
	return count
}
