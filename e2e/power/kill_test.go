//go:build e2e

package power

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/testkit/oracle/logoracle"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// linkWatch polls links in the background and records violations.
type linkWatch struct {
	stop chan struct{}
	wg   sync.WaitGroup
	mu   sync.Mutex
	bad  []string
}

// watchRoles records when a node names another primary than p, and when a secondary reports a damaged log.
func watchRoles(p *rig.Node, nodes []*rig.Node) *linkWatch {
	v := &linkWatch{stop: make(chan struct{})}
	v.wg.Go(func() {
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-v.stop:
				return
			case <-tick.C:
			}
			for _, n := range nodes {
				if got := n.Res("primary"); got != p.Name {
					v.note(fmt.Sprintf("%s: the primary is %q", n.Name, got))
				}
				if code := n.Res("actual-" + n.Name + "/replay-code"); strings.HasPrefix(code, "-") {
					v.note(fmt.Sprintf("%s: replay-code %s", n.Name, code))
				}
			}
		}
	})
	return v
}

func (v *linkWatch) note(s string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.bad) < 10 {
		v.bad = append(v.bad, time.Now().Format("15:04:05.000 ")+s)
	}
}

// end stops the polling and returns the violations.
func (v *linkWatch) end() []string {
	close(v.stop)
	v.wg.Wait()
	return v.bad
}

// TestWatchRolesControl is the negative control of watchRoles.
func TestWatchRolesControl(t *testing.T) {
	dir := rig.WorkDir(t)
	n := &rig.Node{T: t, Node: realnode.Node{Name: "hosta", Dir: dir}}
	if err := errors.Join(os.MkdirAll(n.Path("mars/resource-r0/actual-hosta"), 0o700),
		os.Symlink("(none)", n.Path("mars/resource-r0/primary")),
		os.Symlink("-84", n.Path("mars/resource-r0/actual-hosta/replay-code"))); err != nil {
		t.Fatal(err)
	}
	v := watchRoles(n, []*rig.Node{n})
	for end := time.Now().Add(testutil.Extended(rig.WaitLimit)); ; time.Sleep(time.Millisecond) {
		v.mu.Lock()
		seen := len(v.bad)
		v.mu.Unlock()
		if seen >= 2 {
			break
		}
		if time.Now().After(end) {
			t.Fatal("watchRoles has not recorded both the other primary and the damaged log")
		}
	}
	if bad := v.end(); !strings.Contains(bad[0], "(none)") || !strings.Contains(bad[1], "-84") {
		t.Errorf("recorded %q, want the primary (none), then replay-code -84", bad)
	}
}

// TestPrimaryKilled: kill -9 of the primary loses no acknowledged write, and after a restart it is primary again.
// Every fifth kill is during a log rotation.
func TestPrimaryKilled(t *testing.T) {
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	w := scenario.NewWorld(t, c, 16*rig.MiB)
	w.Gate.Rate = 4e6
	rnd := rig.Seeded(t)
	roles := watchRoles(a, c.Nodes)
	kills := 5
	if testutil.SoakTime(t) > 0 {
		kills = 30
	}
	rig.Repeat(t, kills, func(i int) {
		w.Start(a)
		w.More(a, 50+rnd.IntN(200))
		if i%5 == 4 {
			a.Adm("log-rotate", "r0")
		}
		// A random moment, independent of the last answer to a client.
		time.Sleep(time.Duration(rnd.IntN(50_000)) * time.Microsecond)
		a.Kill()
		w.Crashed()
		a.Start()
		a.Adm("wait-resource", "r0", "is-device")
		a.WaitView("is-primary", "1")
		v := w.ReadBack("device after kill -9", a)
		t.Logf("round %d: %s", i, v.Summary())
		w.NoSplitBrain()
	})
	b.WaitView("is-consistent", "1")
	if bad := roles.end(); len(bad) > 0 {
		t.Errorf("violations during the kills:\n%s", strings.Join(bad, "\n"))
	}
	w.Equal(a)
}

// TestKilledWhileStarting kills marsd at random moments of its start, with an empty and with a filled log. The next
// start must always serve all data.
func TestKilledWhileStarting(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 1, rig.WithArgs(rig.FastArgs...))
	a := c.Nodes[0]
	const size = 4 * rig.MiB
	a.CreateResource(a.Disk("disk", size))
	p := &power{t: t, n: a}
	rnd := rig.Seeded(t)
	want := make([]byte, size)
	rig.Repeat(t, 8, func(i int) {
		for range 3 {
			a.Kill()
			a.StartNoWait()
			// Half of the kills are soon after the socket of the device has appeared.
			if rnd.IntN(2) == 0 {
				if err := p.await("the socket appears", func() bool { _, err := os.Stat(a.Socket("r0")); return err == nil }); err != nil {
					t.Fatalf("round %d: %v", i, err)
				}
				time.Sleep(time.Duration(rnd.IntN(20_000)) * time.Microsecond)
			} else {
				time.Sleep(time.Duration(rnd.IntN(600_000)) * time.Microsecond)
			}
		}
		a.Kill()
		img, err := p.boot(size)
		if err != nil {
			t.Fatalf("round %d: %v", i, err)
		}
		if !bytes.Equal(img, want) {
			t.Fatalf("round %d: the content of the device differs from what was written", i)
		}
		if i%2 == 0 {
			return
		}
		cl := a.Client()
		copy(want[i%1000*4096:], bytes.Repeat([]byte{byte(i)}, 4096))
		if err := errors.Join(cl.Write(context.Background(), want[i%1000*4096:(i%1000+1)*4096], int64(i%1000*4096)), cl.Close()); err != nil {
			t.Fatal(err)
		}
	})
}

// Each fio job writes sequentially from the start of its own part of the device, so its byte count is the length of the
// acknowledged data.
const (
	fioJobs = 4
	fioPart = 8 * rig.MiB
)

// fioCommand writes blocks with checksums and a FLUSH after every 16th, or only verifies. The caller appends the jobs.
func fioCommand(ctx context.Context, n *rig.Node, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "fio", append([]string{"--ioengine=nbd", "--uri=" + n.URI("r0"),
		"--rw=write", "--bs=4k", "--iodepth=1", "--verify=crc32c", "--verify_fatal=1", "--fsync=16"}, args...)...)
	cmd.Dir = n.Path("fio") // fio writes its state files there
	return cmd
}

// fioJob returns the options for a job on the first size bytes of a part.
func fioJob(part int, size int64) []string {
	return []string{fmt.Sprintf("--name=part%d", part), fmt.Sprintf("--offset=%d", part*fioPart), fmt.Sprintf("--size=%d", size)}
}

// fioWritten returns the number of acknowledged bytes of each part, from the output of fio.
func fioWritten(path string) ([]int64, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	from, to := strings.Index(string(b), "{"), strings.LastIndex(string(b), "}")
	if from < 0 || to < from {
		return nil, fmt.Errorf("%s: no result: %.200q", path, b)
	}
	var res struct {
		Jobs []struct {
			Name  string `json:"jobname"`
			Write struct {
				Bytes int64 `json:"io_bytes"`
			} `json:"write"`
		} `json:"jobs"`
	}
	if err := json.Unmarshal(b[from:to+1], &res); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if len(res.Jobs) != fioJobs {
		return nil, fmt.Errorf("%s: %d jobs, want %d", path, len(res.Jobs), fioJobs)
	}
	list := make([]int64, fioJobs)
	for _, j := range res.Jobs {
		var part int
		if _, err := fmt.Sscanf(j.Name, "part%d", &part); err != nil || part >= fioJobs {
			return nil, fmt.Errorf("%s: job %q", path, j.Name)
		}
		list[part] = j.Write.Bytes
	}
	return list, nil
}

// fioVerify lets fio read and verify the first bytes of each part.
func fioVerify(n *rig.Node, written []int64) error {
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Extended(rig.WaitLimit))
	defer cancel()
	for i, size := range written {
		if size == 0 {
			continue
		}
		out, err := fioCommand(ctx, n, append([]string{"--verify_only"}, fioJob(i, size)...)...).CombinedOutput()
		if err != nil {
			return fmt.Errorf("part %d, %d bytes: %w\n%.2000s", i, size, err, out)
		}
	}
	return nil
}

// TestPrimaryKilledUnderFio kills the primary during writes of fio. After a restart fio verifies every block whose write was
// acknowledged.
func TestPrimaryKilledUnderFio(t *testing.T) {
	testutil.Long(t)
	testutil.Program(t, "fio")
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	disks := map[*rig.Node]string{a: a.Disk("disk", fioJobs*fioPart), b: b.Disk("disk", fioJobs*fioPart)}
	if err := os.Mkdir(a.Path("fio"), 0o700); err != nil {
		t.Fatal(err)
	}
	a.CreateResource(disks[a])
	b.JoinResource(disks[b])
	rnd := rig.Seeded(t)
	kills := 3
	if testutil.SoakTime(t) > 0 {
		kills = 30
	}
	rig.Repeat(t, kills, func(i int) {
		zero := a.Client() // blocks of the last round must not pass for new ones
		if err := errors.Join(zero.WriteZeroes(context.Background(), 0, fioJobs*fioPart), zero.Flush(context.Background()), zero.Close()); err != nil {
			t.Fatal(err)
		}
		rig.Settle(a, a)
		written := fioUnderKill(t, a, i%5 == 4, time.Duration(500+rnd.IntN(1000))*time.Millisecond, time.Duration(rnd.IntN(50))*time.Millisecond)
		a.Start()
		a.Adm("wait-resource", "r0", "is-device")
		if err := fioVerify(a, written); err != nil {
			t.Fatalf("round %d: %v", i, err)
		}
		if slices.Min(written) == 0 {
			t.Errorf("round %d: a part has no acknowledged data: %v; nothing was verified there", i, written)
		}
		if i == 0 { // negative control: fio must reject the blocks after the written ones
			beyond := append([]int64(nil), written...)
			beyond[0] += 16 << 10
			if err := fioVerify(a, beyond); err == nil {
				t.Fatal("fio has verified blocks that were never written")
			}
		}
		t.Logf("round %d: %v bytes verified", i, written)
	})
	rig.Settle(a, b)
	for _, n := range c.Nodes {
		n.Adm("down", "r0")
	}
	x, err := os.Open(disks[a])
	if err != nil {
		t.Fatal(err)
	}
	defer x.Close()
	y, err := os.Open(disks[b])
	if err != nil {
		t.Fatal(err)
	}
	defer y.Close()
	if diffs, err := logoracle.Compare(x, y, fioJobs*fioPart, 5); err != nil || len(diffs) > 0 {
		t.Errorf("disks differ: %v %v", diffs, err)
	}
}

// logEnd returns the published length of n's newest log.
func logEnd(n *rig.Node) int64 {
	v := strings.Split(rig.HighestVersion(n, n.Name), ",")
	if len(v) < 3 {
		return 0
	}
	end, _ := strconv.ParseInt(strings.SplitN(v[2], ":", 2)[0], 10, 64)
	return end
}

// fioUnderKill runs fio, kills marsd and returns the number of acknowledged bytes of each part.
func fioUnderKill(t testing.TB, a *rig.Node, rotate bool, after, then time.Duration) []int64 {
	t.Helper()
	out := a.Path("fio/result")
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Extended(rig.WaitLimit))
	defer cancel()
	args := []string{"--do_verify=0", "--rate_iops=100", // runs 20 s; marsd is killed long before
		"--output-format=json", "--output=" + out}
	for i := range fioJobs {
		args = append(args, fioJob(i, fioPart)...)
	}
	cmd := fioCommand(ctx, a, args...)
	said, err := os.Create(a.Path("fio/said"))
	if err != nil {
		t.Fatal(err)
	}
	defer said.Close()
	cmd.Stdout, cmd.Stderr = said, said
	if err := realnode.Spawn(cmd); err != nil {
		t.Fatal(err)
	}
	before := logEnd(a)
	a.WaitFor("fio writes", func() bool { return logEnd(a) > before+200<<10 })
	time.Sleep(after)
	if rotate {
		a.Adm("log-rotate", "r0")
	}
	time.Sleep(then)
	a.Kill()
	if err := cmd.Wait(); err == nil {
		t.Fatal("fio ended without an error although marsd was killed")
	}
	written, err := fioWritten(out)
	if err != nil {
		b, _ := os.ReadFile(a.Path("fio/said"))
		t.Fatalf("%v\n%s", err, b)
	}
	return written
}
