//go:build e2e

package released

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// firstChecksums is the first release with scrub checksums.
const firstChecksums = "e04bd93"

// pairOfVersion returns a primary and a secondary that run a version, with random content in their images.
func pairOfVersion(t *testing.T, version string, size int64, args ...string) (a, b *rig.Node, disks map[*rig.Node]string) {
	c := rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(append(args, rig.FastArgs...)...))
	a, b = c.Nodes[0], c.Nodes[1]
	install(a, version)
	install(b, version)
	c.Form()
	disks = map[*rig.Node]string{a: a.RandomDisk("disk", size), b: b.Disk("disk", size)}
	a.CreateResource(disks[a])
	b.JoinResource(disks[b])
	return a, b, disks
}

// TestReleasedOfflineEdit: the verified image of the primary is edited while it is detached, and invalidate runs on the
// secondary. Both copies then have the edit, unless block checksums revert it.
func TestReleasedOfflineEdit(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size, editAt = 2 * rig.MiB, rig.MiB + 77
	for _, c := range []struct {
		name     string
		first    string   // the version that verifies and detaches
		later    []string // the versions that the primary runs after the edit; the last one attaches
		wantEdit bool
	}{
		{"0.6 as the negative control", firstChecksums, nil, false},
		{"today without checksums", current, nil, true},
		{"today", current, nil, false},
		{"detached by the previous release", rig.PreviousRelease, []string{current}, true},
		{"back and up again", current, []string{rig.PreviousRelease, current}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			a, b, disks := pairOfVersion(t, c.first, size)
			switch {
			case c.first == current && c.wantEdit:
				rig.TurnChecksumsOff(a, b)
			case c.first == current:
				rig.AwaitChecksums(a, b)
			}
			a.Adm("verify", "r0")
			a.Adm("secondary", "r0")
			a.Adm("detach", "r0")
			if err := os.RemoveAll(a.Root() + "/resource-r0/local-hosta/disk"); err != nil { // its samples could refuse the edit
				t.Fatal(err)
			}
			rig.FlipBit(t, disks[a], editAt)
			edited := rig.ReadFile(t, disks[a])
			for _, version := range c.later {
				reloadTo(a, version)
			}
			a.Adm("attach", "r0")
			a.Primary()
			if c.wantEdit { // the scrub checksums of the secondary must not decide against the edit
				rig.WantSaid(a, rig.VerifyDifferent, "there is no majority", "verify", "r0")
			}

			b.Adm("invalidate", "r0", "--force")
			b.WaitView("is-consistent", "1")
			if hasEdit := bytes.Equal(rig.ReadFile(t, disks[b]), edited); hasEdit != c.wantEdit {
				t.Fatalf("the secondary has the edit: %v", hasEdit)
			}
			if c.wantEdit {
				a.Adm("verify", "r0")
				rig.Same(t, "the device of the primary", a.Content("r0"), edited)
			}
		})
	}
}

// TestReleasedMixedScrub: either version leads the scrub of a mixed cluster. Today's member heals its flipped bit from
// the other one, whose own flipped bit is found and repaired.
func TestReleasedMixedScrub(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for i, name := range []string{"today is primary", "today is secondary"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, _, disks := pairOfVersion(t, rig.PreviousRelease, 4*rig.MiB)
			image := rig.ReadFile(t, disks[a])
			today, old := a.Cluster.Nodes[i], a.Cluster.Nodes[1-i]
			reloadTo(today, current)
			rig.AwaitChecksums(today)
			a.Primary()
			today.Adm("verify", "r0")
			old.Adm("verify", "r0")

			rig.FlipBit(t, disks[today], rig.MiB)
			old.Adm("verify", "r0", "--repair")
			rig.Same(t, "the healed disk", rig.ReadFile(t, disks[today]), image)

			rig.FlipBit(t, disks[old], 2*rig.MiB)
			rig.WantSaid(today, rig.VerifyDifferent, "", "verify", "r0")
			today.Adm("verify", "r0", "--repair", "--from="+today.Name)
			rig.EqualDisks(t, image, a, disks)
		})
	}
}

// TestReleasedGoBackInVerify: the primary goes back one release while it reads its disk. The command that waits
// for the verify finds the copies equal.
func TestReleasedGoBackInVerify(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	rig.ReleasedBin(t, rig.PreviousRelease) // its build must not take the time of the verify
	a, b, _ := pairOfVersion(t, current, 16*rig.MiB, "--verify-rate=1M")
	var said strings.Builder
	verify := b.Marsadm(t.Context(), "verify", "r0")
	verify.Stdout = &said
	verify.Stderr = &said
	if err := realnode.Spawn(verify); err != nil {
		t.Fatal(err)
	}
	a.WaitFor("reads its disk", func() bool { return strings.Contains(a.Log(), "verify: reading the disk") })
	reloadTo(a, rig.PreviousRelease)
	if err := verify.Wait(); err != nil {
		t.Errorf("verify: %v:\n%s", err, said.String())
	}
}

// TestReleasedPrimaryLeavesTie: a primary of version 0.7 does not win a tie in a repair that today's marsadm requests.
// Today's programs restore the sectors that a repair of 0.7 has overwritten in a tie.
func TestReleasedPrimaryLeavesTie(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	a, b, disks := pairOfVersion(t, "ed89397", 2*rig.MiB)
	image := rig.ReadFile(t, disks[a])
	reloadTo(b, current)
	rig.FlipBit(t, disks[a], rig.MiB)
	rig.WantSaid(b, rig.VerifyDifferent, "--from HOST", "verify", "r0", "--repair")
	rig.Same(t, "the disk of the secondary", rig.ReadFile(t, disks[b]), image)

	_, choice, _ := strings.Cut(a.Adm("verify", "r0", "--repair"), "to choose those of hostb, on hosta: marsadm ")
	choice, _, _ = strings.Cut(choice, "\n")
	reloadTo(a, current)
	a.Primary()
	rig.WantSaid(a, 0, "1 of 1 kept sectors", strings.Fields(choice)...)
	rig.EqualDisks(t, image, a, disks)
}
