//go:build e2e

package membership

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestDryRunChangesNothing: no command changes anything with --dry-run, with and without --force.
func TestDryRunChangesNothing(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	disk := b.Disk("disk", rig.MiB)
	a.CreateResource(a.Disk("disk", rig.MiB))
	b.JoinResource(disk)
	spare := b.Disk("spare", rig.MiB)
	rig.Settle(a, b)
	lines := dryLines(b, spare)
	// A frozen marsd writes nothing, so every change is one of the command.
	a.Freeze()
	b.Freeze()
	before := everything(t, b.Root())
	var wg sync.WaitGroup
	next := make(chan []string)
	var mu sync.Mutex
	printed := 0
	for range 3 {
		wg.Go(func() {
			for args := range next {
				out, _, code := b.Try(append(args, "--dry-run", "--verbose", "--timeout=2")...)
				mu.Lock()
				if code == 0 && strings.Contains(out, "DRY_RUN: would create symlink") {
					printed++
				}
				mu.Unlock()
				if now := everything(t, b.Root()); len(rig.ChangedLinks(before, now)) > 0 {
					t.Errorf("changed during %v --dry-run: %v", args, rig.ChangedLinks(before, now))
				}
			}
		})
	}
	for _, line := range lines {
		next <- append(line, "--force")
		if testutil.SoakTime(t) > 0 {
			next <- line
		}
	}
	close(next)
	wg.Wait()
	if len(lines) < 75 || printed < 25 {
		t.Errorf("%d commands, of which %d printed their changes, want at least 75 and 25", len(lines), printed)
	}
	t.Logf("%d commands, %d dry runs printed their changes", len(lines), printed)
	// Negative control: one of the commands without --dry-run.
	b.Adm("pause-replay", "r0", "--no-wait")
	if diff := rig.ChangedLinks(before, everything(t, b.Root())); !slices.ContainsFunc(diff, func(s string) bool { return strings.Contains(s, "allow-replay") }) {
		t.Errorf("the comparison does not find the change of pause-replay: %q", diff)
	}
	b.Thaw()
	a.Thaw()
}

// reading matches commands that only read.
var reading = regexp.MustCompile("^(get-|view|help|completion|log-dump|log-verify|support-bundle|version|dump-|show|cat|lowlevel-ls|merge-cluster-list|check$|why|tree|role$|state$)")

// dryLines returns a command line for every command in the help that writes.
func dryLines(n *rig.Node, spare string) (lines [][]string) {
	n.T.Helper()
	logName, _ := rig.NewestLog(n)
	words := map[string]string{"RES": "r0", "PEER": "hosta", "HOST": "hosta", "DISK": spare, "NR": "1", "PERCENT": "50", "N": "3",
		"FLAGS": "CHKSUM_MD5", "VALUE": "x", "PATH": n.Root() + "/resource-r0/userspace/x", "PATH...": n.Root() + "/uuid", "START": "x.service",
		"HOST|(none)": "hosta", "FILE": filepath.Join(n.Root(), "resource-r0", logName), "bash|zsh|fish": "bash",
		"[is-]{attach|fetch|replay|sync|primary|secondary|device}[-on|-off]": "is-attach"}
	for line := range strings.Lines(n.Adm("help", "-v")) {
		f := strings.Fields(line)
		if strings.HasPrefix(strings.TrimSpace(line), "Options") || strings.HasPrefix(line, "Options") {
			break
		}
		if !strings.HasPrefix(line, "  ") || strings.HasPrefix(line, "   ") || reading.MatchString(f[0]) || strings.HasPrefix(f[0], "-") {
			continue
		}
		args := []string{f[0]}
		for _, w := range f[1:] {
			v, ok := words[w]
			if !ok {
				break
			}
			args = append(args, v)
		}
		lines = append(lines, args)
	}
	return lines
}

// everything returns mode, size, time and value of all files, links and directories below root.
func everything(t testing.TB, root string) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		st, err := os.Lstat(path)
		if err != nil {
			return err
		}
		value, _ := os.Readlink(path)
		all[path] = fmt.Sprintf("%v %d %d %q", st.Mode(), st.Size(), st.ModTime().UnixNano(), value)
		return nil
	})
	if err != nil && !errors.Is(err, syscall.ENOENT) {
		t.Error(err)
	}
	return all
}
