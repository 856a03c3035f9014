//go:build e2e

package verify

import (
	"bytes"
	"testing"

	"mars/e2e/internal/postgres"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestHealingPostgreSQL: bits flip on the disks of both members while pgbench runs. No transaction fails, and pg_amcheck
// finds nothing on either node.
func TestHealingPostgreSQL(t *testing.T) {
	const block, flipsEachRound = 4096, 100
	c, p := postgres.NewPair(t, "r0", "r0.wal")
	a, b := c.Nodes[0], c.Nodes[1]
	c.ServeWeb()
	disks := []string{a.Disk("data", postgres.DataSize), b.Disk("data", postgres.DataSize)}
	a.CreateResource(disks[0])
	a.Adm("add-volume", "r0", "wal", a.Disk("wal", postgres.WALSize))
	a.Adm("attach-fuse", "r0")
	p.Create(a)
	b.Adm("join-resource", "--watch", "r0", disks[1], "wal="+b.Disk("wal", postgres.WALSize))
	a.WriteBack()
	rig.AwaitChecksums(a, b)
	blocks := usedBlocks(rig.ReadFile(t, disks[0]), block)
	random := rig.Seeded(t)
	random.Shuffle(len(blocks), func(i, j int) { blocks[i], blocks[j] = blocks[j], blocks[i] })
	rounds := testutil.ByTier(1, 4, 12)

	p.StartLoad()
	for range rounds {
		for i, off := range blocks[:flipsEachRound] { // no block is hit twice, so one member always has it
			rig.FlipBit(t, disks[i%2], off+random.Int64N(block))
		}
		blocks = blocks[flipsEachRound:]
		rig.Tool(t, "find", p.Data+"/base", "-type", "f", "-size", "+500k", "-exec", "dd", "if={}", "iflag=nocache", "count=0", ";")
		p.Run("pg_amcheck", "--heapallindexed", "postgres")
		p.Commit(50)
	}
	committed := p.Commit(1)
	p.WantNoTrouble()
	a.WaitFor("has healed blocks for PostgreSQL", func() bool { return a.HealedBlocks() > 0 })
	p.Abort()

	a.Adm("verify", "r0", "--repair")
	b.WaitFor("has healed blocks", func() bool { return b.HealedBlocks() > 0 })
	t.Logf("of %d flipped bits, hosta has healed %d and hostb %d", rounds*flipsEachRound, a.HealedBlocks(), b.HealedBlocks())
	a.Adm("detach-fuse", "r0")
	b.Adm("primary", "r0", "--yes")
	b.Adm("attach-fuse", "r0")
	if found, damage := p.RecoverOn(b); damage != "" || found < committed {
		t.Errorf("%d transactions, want at least %d; %s", found, committed, damage)
	}
}

// usedBlocks returns the offsets of the blocks of an image that are not zero.
func usedBlocks(image []byte, block int) (offsets []int64) {
	zero := make([]byte, block)
	for off := 0; off < len(image); off += block {
		if !bytes.Equal(image[off:off+block], zero) {
			offsets = append(offsets, int64(off))
		}
	}
	return offsets
}
