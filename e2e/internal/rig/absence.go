//go:build e2e

package rig

import (
	"bytes"
	"crypto/rand"
	"strings"
	"testing"

	"mars/cluster/daemon/resync"
	"mars/internal/format/value"
)

// Sizes of an Absence, in bytes.
const (
	AbsenceMars = 32 * MiB
	AbsenceHot  = 2 * MiB // the part of the device that each round of writes changes
	absenceSize = 32 * MiB
)

// Absence is a cluster of three with r0 and little space for logs. A is the first primary, and C is going to be away.
type Absence struct {
	*Cluster
	A, B, C *Node
	Image   []byte // the content of the device
	disks   map[*Node]string
	rounds  int
}

// NewAbsence returns an Absence whose members are up to date. prepare can change the nodes before they start.
func NewAbsence(t *testing.T, prepare func(*Absence), opts ...Option) *Absence {
	usual := []Option{Apart(), WithMars(AbsenceMars, AbsenceMars, AbsenceMars), WithArgs(FastArgs...)}
	c := NewCluster(t, 3, append(usual, opts...)...)
	x := &Absence{Cluster: c, A: c.Nodes[0], B: c.Nodes[1], C: c.Nodes[2]}
	if prepare != nil {
		prepare(x)
	}
	c.Form()
	x.Image, x.disks = Replicate(x.A, x.B, absenceSize)
	x.disks[x.C] = x.C.Disk("disk", absenceSize)
	x.C.JoinResource(x.disks[x.C])
	Settle(x.A, x.C)
	return x
}

// Overwrite writes the hot part again and again, and each time one block that no other round writes. Each round has a
// log of its own, for which the followers are awaited.
func (x *Absence) Overwrite(primary *Node, total int, followers ...*Node) {
	primary.T.Helper()
	for range total / AbsenceHot {
		x.rounds++
		x.Change(primary, 0, AbsenceHot)
		x.Change(primary, x.rareBlock(), 4096)
		primary.Adm("log-rotate", "r0", "--force")
		for _, n := range followers {
			Settle(primary, n)
		}
	}
}

// Change writes random bytes to the device and to Image.
func (x *Absence) Change(primary *Node, off, length int) {
	t := primary.T
	t.Helper()
	client := primary.Client()
	defer client.Close()
	data := x.Image[off : off+length]
	rand.Read(data)
	if err := client.Write(t.Context(), data, int64(off)); err != nil {
		t.Fatal(err)
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// AwaitReturn waits until C follows the primary again, and checks its disk.
func (x *Absence) AwaitReturn(primary *Node) {
	x.C.T.Helper()
	Settle(primary, x.C)
	x.C.WaitView("diskstate", "UpToDate")
	if !bytes.Equal(ReadFile(x.C.T, x.disks[x.C]), x.Image) {
		x.C.T.Errorf("the disk of %s differs from the device", x.C.Name)
	}
}

// WantExactSync checks that the last sync of C has compared only the granules that Overwrite has changed.
func (x *Absence) WantExactSync() {
	x.C.T.Helper()
	x.wantCompared(int64(AbsenceHot + x.rounds*64<<10))
}

// rareBlock returns the offset of the block that only the latest round writes.
func (x *Absence) rareBlock() int { return AbsenceHot + x.rounds*384<<10 }

func (x *Absence) wantCompared(most int64) {
	x.C.T.Helper()
	same, different, _ := strings.Cut(x.C.Res("verifystatus-"+x.C.Name), ",")
	compared := (value.LeadingInt(same) + value.LeadingInt(different)) * resync.VerifyUnit
	if compared == 0 || compared > most {
		x.C.T.Errorf("the sync has compared %d bytes, want some and at most %d", compared, most)
	}
}
