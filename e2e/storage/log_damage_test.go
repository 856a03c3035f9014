//go:build e2e

package storage

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/logdamage"
)

// TestDamagedOwnLog: the log of a crashed primary is damaged. The view shows the position, the cause, the number of
// lost bytes and the next command, and marsd waits. After `primary --force` the device continues, and the secondary
// follows without a split brain.
func TestDamagedOwnLog(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs("--writeback-age", "1h")) // no write reaches the disk
	a, b := c.Nodes[0], c.Nodes[1]
	image, disks := rig.Replicate(a, b, 16*rig.MiB)
	ctx := context.Background()
	cl := a.Client()
	put := func(n int) {
		t.Helper()
		p := bytes.Repeat([]byte{byte(n)}, 4096)
		if err := cl.Write(ctx, p, int64(n)<<16); err != nil {
			t.Fatal(err)
		}
		if err := cl.Flush(ctx); err != nil {
			t.Fatal(err)
		}
	}
	for n := range 8 {
		put(n)
		copy(image[n<<16:], bytes.Repeat([]byte{byte(n)}, 4096))
	}
	rig.AwaitLog(a, b)
	b.PauseFetch()
	for n := 8; n < 16; n++ {
		put(n)
	}
	name := strings.Split(rig.HighestVersion(a, a.Name), ",")[1]
	a.WaitFor("has published the length of its log; damage after it would count as an unfinished write", func() bool {
		st, err := os.Stat(filepath.Join(a.Root(), "resource-r0", name))
		return err == nil && strings.Contains(rig.HighestVersion(a, a.Name), fmt.Sprintf(",%s,%d:", name, st.Size()))
	})
	a.Kill()

	path := filepath.Join(a.Root(), "resource-r0", name)
	log := rig.ReadFile(t, path)
	borders := logdamage.Borders(log)[1:] // after the lineage record
	if n := len(borders); n != 17 {
		t.Fatalf("the log has %d writes, want 16", n-1)
	}
	at := borders[8]
	damaged := bytes.Clone(log)
	damaged[at+1000] ^= 4
	if err := os.WriteFile(path, damaged, 0o600); err != nil {
		t.Fatal(err)
	}
	place := name + "," + strconv.FormatInt(at, 10)
	cost := strconv.Itoa(len(log) - int(at))
	a.Start()
	a.WaitView("log-damage", place+","+cost)
	a.WaitView("replay-code", "-74,10101")
	a.WaitFor("view shows the damage, its cost and the next command", func() bool {
		out := a.Adm("view", "r0")
		for _, want := range []string{"DefectiveLog", place, "record checksum", cost + " bytes", "marsadm primary --force r0"} {
			if !strings.Contains(out, want) {
				return false
			}
		}
		return true
	})
	b.WaitFor("receives the report of the damage", func() bool {
		return b.View("log-damage", "r0") == "0" && b.Res("actual-hosta/log-damage") == place+","+cost
	})
	if _, err, code := a.Try("primary", "r0"); code != 1 || !strings.Contains(err, place) {
		t.Errorf("primary without --force: exit code %d, want 1 and the position of the damage: %s", code, err)
	}
	if got := rig.ReadFile(t, path); !bytes.Equal(got, damaged) || a.Res("actual-hosta/if-on") == "1" {
		t.Fatal("the log has changed or the device is served, although --force was not given")
	}
	// A handover also waits for a decision about the damaged log. After its timeout the old primary stays designated.
	if _, err, code := b.Try("--timeout=3", "primary", "r0"); code == 0 {
		t.Errorf("a handover from a primary with a damaged log succeeded: %s", err)
	}

	out, errs, code := a.Try("primary", "--force", "r0")
	if code != 0 || !strings.Contains(errs+out, cost+" bytes") || !strings.Contains(errs+out, place) {
		t.Fatalf("primary --force: code %d\n%s%s", code, out, errs)
	}
	a.WaitView("log-damage", "0")
	cl = a.Client()
	p := make([]byte, 4096)
	for n := range 16 {
		if err := cl.Read(ctx, p, int64(n)<<16); err != nil || !bytes.Equal(p, image[n<<16:n<<16+4096]) {
			t.Errorf("block %d differs from the last write before the damage (%v)", n, err)
		}
	}
	put(20)
	copy(image[20<<16:], bytes.Repeat([]byte{20}, 4096))
	cl.Close()
	b.Adm("resume-fetch", "r0")
	for _, n := range c.Nodes {
		n.WaitView("is-split-brain", "0")
	}
	b.WaitFor("has reached the new log", func() bool { return rig.HighestVersion(b, b.Name) == rig.HighestVersion(a, a.Name) })
	for n, disk := range disks { // without `down` the writeback would wait for an hour
		n.Adm("down", "r0")
		if got := rig.ReadFile(t, disk); !bytes.Equal(got[:len(image)], image) {
			t.Errorf("the disk of %s differs from the writes before the damage and after the restart", n.Name)
		}
	}
	for _, n := range c.Nodes {
		if s := n.View("is-split-brain", "r0"); s != "0" {
			t.Errorf("%s reports a split brain", n.Name)
		}
	}
}
