//go:build e2e

package rig

import (
	"fmt"
	"path/filepath"
	"strings"

	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/symlinktree"
)

// AwaitLog waits until b has the whole log of a. Other than Settle, it does not wait for a's disk.
func AwaitLog(a, b *Node) {
	b.WaitFor("has the whole log", func() bool {
		va, vb := HighestVersion(a, a.Name), HighestVersion(b, b.Name)
		return va != "" && va == vb
	})
}

// CreateResource creates r0 on a disk and waits for the device.
func (n *Node) CreateResource(disk string) {
	n.T.Helper()
	n.Adm("create-resource", "r0", disk)
	n.Adm("wait-resource", "r0", "is-device")
}

// ResyncByHand turns auto-resync of r0 off, for a test that inspects an outdated copy, or invalidates it itself.
func (n *Node) ResyncByHand() {
	n.T.Helper()
	n.Adm("set-auto-resync", "r0", "off")
}

// JoinResource joins r0 with a disk and waits until it is consistent.
func (n *Node) JoinResource(disk string) {
	n.T.Helper()
	n.Adm("join-resource", "r0", disk)
	n.WaitView("is-consistent", "1")
}

// WriteBack rotates the log of r0 on its primary, and waits until writeback has left the log in which it was. A full sync
// copies only the disk, so its traffic limit does not delay writes that are still only in a log.
func (n *Node) WriteBack() {
	n.T.Helper()
	log, _, _ := strings.Cut(n.Res("replay-"+n.Name), ",")
	n.Adm("log-rotate", "r0")
	n.WaitFor("has written "+log+" back to its disk", func() bool { return !strings.HasPrefix(n.Res("replay-"+n.Name), log) })
}

// Replicate creates r0 on new disks of a, the primary, and b. image is the initial content of the device.
func Replicate(a, b *Node, size int) (image []byte, disks map[*Node]string) {
	a.T.Helper()
	disks = map[*Node]string{a: a.Disk("disk", int64(size)), b: b.Disk("disk", int64(size))}
	a.CreateResource(disks[a])
	b.JoinResource(disks[b])
	return make([]byte, size), disks
}

// Settle waits until b has replayed the whole log of a, to which no client may write.
func Settle(a, b *Node) {
	a.T.Helper()
	b.WaitFor("has replayed everything that "+a.Name+" has logged", func() bool {
		va := HighestVersion(a, a.Name)
		vb := HighestVersion(b, b.Name)
		r := strings.Split(b.Res("replay-"+b.Name), ",")
		pos := strings.Split(va, ",")
		if va == "" || va != vb || len(r) != 3 || len(pos) < 3 {
			return false
		}
		offset, _, _ := strings.Cut(pos[2], ":")
		if r[0] != pos[1] || r[1] != offset || r[2] != "0" {
			return false
		}
		size, err := LogLength(filepath.Join(a.Root(), "resource-r0", pos[1]))
		return err != nil || fmt.Sprint(size) == r[1] // the version link of a may be a moment old
	})
}

// HighestVersion returns the version link of host with the highest log number, as seen on n.
func HighestVersion(n *Node, host string) string {
	links, _ := filepath.Glob(filepath.Join(n.Root(), "resource-r0", "version-*-"+host))
	best := ""
	for _, l := range links {
		if n.Res(filepath.Base(l)) != "" {
			best = filepath.Base(l) // the names are sorted and have equal length
		}
	}
	if best == "" {
		return ""
	}
	return n.Res(best)
}

// Replicates waits until b has replayed everything that a has logged by now.
func Replicates(a, b *Node, res string) {
	b.T.Helper()
	r := symlinktree.Resource(res)
	pos := func(n *Node) symlinktree.Replay {
		p, err := value.ParseReplay(n.Link(schema.Replay.Of(r, n.Name).Path))
		if err != nil {
			n.T.Fatalf("position of %s on %s: %v", res, n.Name, err)
		}
		return p
	}
	want := pos(a)
	want.Min, want.Len = want.Min+want.Len, 0
	b.WaitFor(fmt.Sprintf("%s replicates up to %s", res, want), func() bool { return symlinktree.CompareReplay(pos(b), want) >= 0 })
}
