package e2e

import (
	"bytes"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"mars/internal/testkit/testutil"
)

// TestReleasedReloadKeepsClients: from version 0.3 on, a client keeps its connection during a reload to today's version,
// and during one back.
func TestReleasedReloadKeepsClients(t *testing.T) {
	testutil.Long(t)
	for _, version := range released[len(olderReleases):] {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			a, old := NewCluster(t, 1, Apart()).Nodes[0], releasedBin(t, version)
			a.Bin = t.TempDir()
			install := func(dir string) {
				tool(t, "ln", "-sfn", filepath.Join(dir, "marsd"), filepath.Join(dir, "marsadm"), a.Bin)
			}
			install(old)
			a.c.form()
			a.CreateResource(a.Disk("disk", mib))
			client, image := a.Client(), make([]byte, mib)
			defer client.Close()
			for i, programs := range []string{bin, old} {
				before := strings.Count(a.Log(), "device appears")
				install(programs)
				a.signal(syscall.SIGUSR2)
				a.WaitFor("serves the device again", func() bool { return strings.Count(a.Log(), "device appears") > before })
				block := image[i*4096:][:4096]
				copy(block, bytes.Repeat([]byte{'A' + byte(i)}, len(block)))
				if err := client.Write(t.Context(), block, int64(i*4096)); err != nil {
					t.Fatalf("write after the reload to %s: %v", programs, err)
				}
				wantDevice(a, "r0", image)
			}
		})
	}
}
