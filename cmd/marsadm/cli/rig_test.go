package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/status"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/eventfs"
	"mars/internal/testkit/schematest"
	"mars/internal/testkit/testutil"
	"mars/internal/testkit/treetext"
	"mars/symlinktree"
)

var base, at = treetext.Now, treetext.At

// lazyFS only counts how often directories are synced: in these tests no power fails.
type lazyFS struct {
	*eventfs.FS
	mu     sync.Mutex
	synced map[string]int
}

// FreeSpace is unsupported: marsadm reads the free space from the links.
func (l *lazyFS) FreeSpace(string) (free, total int64, err error) { return 0, 0, errors.ErrUnsupported }

func (l *lazyFS) SyncDir(name string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.synced[name]++
	return nil
}

// rig is a node without a daemon: a root, a clock that stands still, and a second directory for disks and secrets.
type rig struct {
	treetext.Place
	t         testing.TB
	root, dir string
	node      string
	env       Env
	vars      map[string]string // environment variables
	daemon    *daemon
	fs        *lazyFS
	// alsoServes is a part of each round of the simulated marsd; nil: none.
	alsoServes atomic.Pointer[func() (acted bool)]

	mu      sync.Mutex    // guards the clock
	elapsed time.Duration // time that has passed on this clock
	looked  time.Time     // last reading of the clock, in real time
	seen    int64         // rounds of the simulated marsd until then
}

// rigDirLength is the length of the path of a rig. The columns and line breaks of expected outputs depend on it.
const rigDirLength = 52

func newRig(t testing.TB, node string) *rig {
	dir := testutil.MemoryDir(t) + "/"
	dir += strings.Repeat("x", max(1, rigDirLength-len(dir)))
	must(t, os.Mkdir(dir, 0o700))
	r := &rig{t: t, root: filepath.Join(dir, "mars"), dir: dir, node: node, vars: map[string]string{}, looked: time.Now()}
	r.Place = treetext.Place{Root: r.root, Dir: dir}
	must(t, os.Mkdir(r.root, 0o700))
	r.fs = &lazyFS{FS: eventfs.New(), synced: map[string]int{}}
	r.env = Env{Env: control.Env{
		FS:        r.fs,
		Getenv:    func(k string) string { return r.vars[k] },
		Now:       func() time.Time { return base },
		Addresses: func() ([]string, error) { return []string{"10.9.0.1"}, nil },
		Lookup: func(_ context.Context, h string) ([]string, error) {
			return nil, fmt.Errorf("lookup %s: no such host", h)
		},
		DiskSize: func(path string, exclusive bool) (int64, error) {
			if path == "/dev/mars/r0" { // a device of the simulated marsd
				return 1 << 30, nil
			}
			return control.DiskSize(path, exclusive)
		},
		SyncAll:    func() {},
		Mounts:     func() []status.Mount { return []status.Mount{{Device: "/dev/sda1", Point: "/"}} },
		Poll:       daemonPause,
		Clock:      r.clock,
		BlockGrace: time.Minute,
	}}
	t.Cleanup(func() { schematest.Check(t, r.root) })
	return r
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// daemonPause is the time between two rounds of the simulated marsd, and between two reads of the tree by marsadm.
const daemonPause = 4 * time.Millisecond

// settled is the number of rounds without work after which the simulated marsd has nothing more to do. From then on a
// command can only wait for its timeout.
const settled = 25

// clock returns the time for timeouts. While the simulated marsd runs, it advances only if a round has ended since
// marsadm last read it, so that a busy machine uses up no timeout. When the simulated marsd has nothing more to do, the
// clock runs faster.
func (r *rig) clock() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	passed := now.Sub(r.looked)
	if d := r.daemon; d == nil {
		passed = min(10*passed, 10*daemonPause) // the command can only wait for its timeout
	} else {
		passed = min(passed, daemonPause)
		switch n := d.rounds.Load(); {
		case n == r.seen:
			passed = 0
		case d.idle.Load() > settled:
			passed = 50 * daemonPause
			fallthrough
		default:
			r.seen = n
		}
	}
	r.looked, r.elapsed = now, r.elapsed+passed
	return base.Add(r.elapsed)
}

// tree opens the tree of the rig like another process.
func (r *rig) tree() *symlinktree.Tree {
	r.t.Helper()
	tree, err := symlinktree.Open(r.root, symlinktree.Options{FS: r.fs, Node: r.node, Passive: true, Clock: symlinktree.NewClock(r.env.Now)})
	must(r.t, err)
	return tree
}

// plannedReplicaID matches the random ID of the replica that the dry run of a move would add.
var plannedReplicaID = regexp.MustCompile(`(DRY_RUN: .*"id":")\w+(","replaces")`)

// shrink is the inverse of expand for output.
func (r *rig) shrink(s string) string {
	s = newID.ReplaceAllString(s, "$1$$ID")
	s = plannedReplicaID.ReplaceAllString(s, "$1$$ID$2")
	return strings.ReplaceAll(strings.ReplaceAll(s, r.root, "$ROOT"), r.dir, "$DIR")
}

// newID matches the ID of a resource or membership, which depends on the clock.
var newID = regexp.MustCompile(`("id":|"resource":|/(?:id|deleted)'? -> '?)\d{19}`)

// put creates the links, files and directories of a text.
func (r *rig) put(text string) { r.Put(r.t, r.tree(), text) }

// entry is a link or file below the root with its value and stamp.
type entry struct {
	value string
	stamp symlinktree.Stamp
}

// state returns all entries below the root. Requests to marsd are left out, because they come and go.
func (r *rig) state() map[string]entry {
	r.t.Helper()
	out := map[string]entry{}
	must(r.t, filepath.WalkDir(r.root, func(path string, d os.DirEntry, err error) error {
		// marsd still writes.
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		rel, _ := filepath.Rel(r.root, path)
		st, err := os.Lstat(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		switch {
		case strings.HasPrefix(d.Name(), ".tmp"):
		case rel == "local-"+r.node:
			return filepath.SkipDir
		case rel == ".":
		case d.IsDir():
			out[rel+"/"] = entry{}
		case st.Mode()&os.ModeSymlink != 0:
			v, err := os.Readlink(path)
			if err != nil {
				return err
			}
			out[rel] = entry{" -> " + v, symlinktree.Stamp(st.ModTime().UnixNano())}
		default:
			out[rel] = entry{fmt.Sprintf(" = %d", st.Size()), 0}
		}
		return nil
	}))
	return out
}

// changes lists the differences of two trees: + new, ~ other value, ^ same value with a newer stamp, x tombstone, -
// removed. It shows a weak stamp and one of 1970.
func changes(before, after map[string]entry) string {
	var lines []string
	for p, e := range after {
		old, was := before[p]
		mark := ""
		switch {
		case was && old == e:
			continue
		case e.value == " -> "+symlinktree.Deleted:
			lines = append(lines, "x "+p)
			continue
		case was && old.value == e.value:
			mark = "^ "
		case was:
			mark = "~ "
		default:
			mark = "+ "
		}
		note := ""
		switch {
		case was && e.stamp == old.stamp+1:
			note = " (weak)"
		case e.stamp != 0 && e.stamp < at("-1000000"):
			note = " @" + e.stamp.String()
		}
		lines = append(lines, mark+p+e.value+note)
	}
	for p := range before {
		if _, is := after[p]; !is {
			lines = append(lines, "- "+p)
		}
	}
	sort.Slice(lines, func(i, j int) bool { return lines[i][2:] < lines[j][2:] })
	return strings.Join(lines, "\n")
}

// result is the result of a command.
type result struct {
	code     int
	out, err string
}

func (r *rig) run(args ...string) result { return r.runContext(context.Background(), args...) }

func (r *rig) runContext(ctx context.Context, args ...string) result {
	r.t.Helper()
	var out, errs bytes.Buffer
	all := []string{"--root=" + r.root, "--node=" + r.node, "--secret=" + filepath.Join(r.dir, "secret"), "--timeout=5"}
	for _, a := range args {
		all = append(all, r.Expand(a))
	}
	code := Run(ctx, all, &out, &errs, r.env)
	return result{code, r.shrink(out.String()), r.shrink(errs.String())}
}

// daemon simulates marsd. It answers requests for changes for all hosts that are not dead, sends heartbeats, and follows
// rules: when a link has a certain value, another link gets a value.
type daemon struct {
	stop   func()
	idle   atomic.Int64 // rounds since it last had something to do
	rounds atomic.Int64 // finished rounds
}

type rule struct{ ifPath, ifValue, thenPath, thenValue string }

// parseRules reads "dead HOST" and "PATH=VALUE => PATH=VALUE" lines.
func parseRules(t testing.TB, text string) (rules []rule, dead map[string]bool) {
	dead = map[string]bool{}
	for line := range strings.SplitSeq(text, "\n") {
		line = strings.TrimSpace(line)
		if h, ok := strings.CutPrefix(line, "dead "); ok {
			dead[h] = true
			continue
		}
		if line == "" || line == "alive" {
			continue
		}
		cond, act, ok := strings.Cut(line, " => ")
		var u rule
		var ok1, ok2 bool
		u.ifPath, u.ifValue, ok1 = strings.Cut(cond, "=")
		u.thenPath, u.thenValue, ok2 = strings.Cut(act, "=")
		if !ok || !ok1 || !ok2 {
			t.Fatalf("bad rule %q", line)
		}
		rules = append(rules, u)
	}
	return rules, dead
}

// settle waits until the simulated marsd has applied its rules to all changes.
func (r *rig) settle() {
	r.t.Helper()
	if d := r.daemon; d != nil {
		d.idle.Store(0)
		testutil.WaitFor(r.t, 5*time.Second, "the daemon is idle", func() bool { return d.idle.Load() > 1 })
	}
}

// startDaemon starts a simulated marsd, and returns after its first heartbeat.
func (r *rig) startDaemon(text string) *daemon {
	r.t.Helper()
	rules, dead := parseRules(r.t, text)
	var changed atomic.Bool
	stopEvents := r.fs.Notify(func(string) { changed.Store(true) })
	tree := r.tree()
	beat := func() {
		hosts := append(symlinktree.Hosts(tree), r.node)
		for _, h := range hosts {
			if !dead[h] {
				_ = tree.Touch(schema.Time.Of(h).Path, tree.Clock().Now().String())
			}
		}
	}
	// A heartbeat can be the reaction to an earlier trigger. If a rule depends on a request for changes, the simulated
	// marsd therefore publishes when it has answered one, as marsd does.
	trigger := schema.Trigger.Of(r.node).Path
	ask := schema.AskRequest.Of(r.node).Path
	answers := slices.ContainsFunc(rules, func(u rule) bool { return u.ifPath == trigger || u.ifPath == ask })
	publishAnswer := func() {
		if answers {
			_ = tree.Touch(schema.Answered.Of(r.node).To(tree.Clock().Now()))
		}
	}
	publishAnswer()
	beat()
	quit := make(chan struct{})
	d := new(daemon)
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			serve := r.alsoServes.Load()
			acted := serve != nil && (*serve)()
			if changed.Swap(false) {
				_, _ = tree.Rescan()
			}
			for _, u := range rules {
				v, _ := tree.Get(u.ifPath)
				// Like marsd, do not restore links that a leaving member has deleted.
				if now, _ := tree.Entry(u.thenPath); v == u.ifValue && now.Value != u.thenValue && now.Value != symlinktree.Deleted {
					_ = tree.Set(u.thenPath, u.thenValue)
					acted = true
				}
			}
			// A heartbeat follows the changes that it covers.
			for _, request := range []string{trigger, ask} {
				code, ok := tree.Get(request)
				if !ok {
					continue
				}
				_ = tree.Unlink(request)
				if code == strconv.Itoa(control.ExchangeChanges) || code == strconv.Itoa(control.ExchangeTrees) {
					publishAnswer()
				}
				_, _ = tree.Rescan() // the last scan can have found the trigger, but not a host that was added before it
				beat()
				acted = true
			}
			_ = tree.Unlink(schema.LocalDir.Of(r.node).Path + "/pull")
			for _, e := range tree.List("local-" + r.node) {
				if schema.Find(e.Path).Row == schema.WakeRequest.Row {
					_ = tree.Unlink(e.Path)
				}
				acted = answerSnapshots(tree, e) || acted
				if res, ok := strings.CutPrefix(e.Path, schema.LocalDir.Of(r.node).Path+"/hold-"); ok {
					answer := schema.LocalDir.Of(r.node).Path + "/held-" + res
					if v, _ := tree.Get(answer); !strings.Contains(v, e.Value) {
						_ = tree.Touch(answer, "held"+","+e.Value+",log-000000001-hosta,4096")
						acted = true
					}
				}
				if res, ok := strings.CutPrefix(e.Path, schema.LocalDir.Of(r.node).Path+"/resync-"); ok {
					_ = tree.Unlink(e.Path)
					_ = tree.Touch(schema.LocalDir.Of(r.node).Path+"/resynced-"+res, "no,the stand-in has no logs")
					acted = true
				}
			}
			for _, res := range symlinktree.Resources(tree) {
				if order := schema.KeptStateOrder.Of(res, r.node); order.Is(tree, schema.KeepState) {
					_ = tree.Delete(order.Path)
					acted = true
				}
			}
			d.rounds.Add(1)
			if acted {
				d.idle.Store(0)
			} else {
				d.idle.Add(1)
			}
			select {
			case <-quit:
				return
			case <-time.After(daemonPause):
			}
		}
	})
	var once sync.Once
	d.stop = func() { once.Do(func() { close(quit); wg.Wait(); stopEvents(); r.daemon = nil }) }
	r.daemon = d
	r.t.Cleanup(d.stop)
	return d
}

func hasLink(t *symlinktree.Tree, path string) bool { _, ok := t.Get(path); return ok }

// holdDisk opens a disk as marsd does.
func (r *rig) holdDisk(path string) *device.Disk {
	r.t.Helper()
	d, err := device.OpenDisk(vfs.OS, path)
	must(r.t, err)
	return d
}

// session returns an open session of a command that only reads.
func (r *rig) session(command, node string, out, errOut io.Writer) *session {
	r.t.Helper()
	opt := newOptions(nil)
	opt.root, opt.node = r.root, node
	s := newSession(command, r.env.withDefaults(), opt, newLineWriter(out), newLineWriter(errOut))
	must(r.t, s.open(&verb{readOnly: true}))
	return s
}
