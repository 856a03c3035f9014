package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/status"
	"mars/cmd/marsadm/cli"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

// marsadm runs the real command on a node, like another process on that machine. The words after "<" are its input.
// If the command asks for consent, it is repeated with --yes.
func (n *node) marsadm(timeout time.Duration, args ...string) (code int, text string) {
	return n.marsadmWatched(timeout, func(string, string) {}, args...)
}

// marsadmWatched is marsadm, and calls watch before the command writes a link, with its output so far.
func (n *node) marsadmWatched(timeout time.Duration, watch func(link, output string), args ...string) (code int, text string) {
	a := invocation{on: n, timeout: timeout, watch: watch}.administer(args)
	return a.code, a.text
}

// invocation tells where and how the administrator runs a command.
type invocation struct {
	on       *node
	timeout  time.Duration
	watch    func(link, output string) // see marsadmWatched
	declines bool                      // the administrator gives no consent

	// administer sets these.
	inc    *incarnation
	killAt int64 // see adminFS.left
}

// administer runs a command after the earlier ones of its node have ended.
func (r invocation) administer(args []string) answer {
	n := r.on
	n.admin <- struct{}{}
	defer func() {
		n.commandAt.Store(int64(n.w.now()))
		<-n.admin
	}()
	r.inc = cmp.Or(n.life(), n.idle.Load())
	if r.inc == nil || r.inc.isDead() {
		n.w.note("%s is down: no %s", n.name, strings.Join(args, " "))
		return answer{code: cli.ExitFailed, text: "down"}
	}
	r.killAt = n.doomed.Swap(0)
	return r.runWithConsent(args)
}

// run starts marsadm once, or the mutant that replaces it.
func (r invocation) run(args []string) (code int, text string) {
	if m := r.on.w.model; m != nil && m.misanswer != nil {
		return m.misanswer(args, r.runReal)
	}
	return r.runReal(args)
}

// withoutEncryption adds the choice of plain text to a command that can begin a backup target. The simulations have no
// keys, and consent would also accept a stale backup.
func withoutEncryption(args []string) []string {
	canBegin := slices.Contains([]string{"backup", "set-archive", "set-target"}, args[0])
	if !canBegin || slices.Contains(args, "off") {
		return args
	}
	return append(slices.Clone(args), "--no-encryption")
}

// runReal starts the real marsadm once.
func (r invocation) runReal(args []string) (code int, text string) {
	n, w, inc := r.on, r.on.w, r.inc
	line := strings.Join(args, " ")
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	w.work.Go(func() {
		select {
		case <-inc.dead:
			cancel()
		case <-ctx.Done():
		}
	})
	if args[0] == "join-resource" {
		w.mu.Lock()
		n.otherUse = nil
		w.mu.Unlock()
		n.joining.Add(1)
		defer n.joining.Add(-1)
	}
	afs := &adminFS{FS: inc.fs, inc: inc, left: r.killAt, end: cancel}
	if w.model != nil {
		afs.FS = modelFS{inc.fs, n}
	}
	env := cli.Env{Env: n.environment(afs)}
	env.Dial = inc.host.Dial
	if i := slices.Index(args, "<"); i >= 0 {
		args, env.Stdin = args[:i], strings.NewReader(strings.Join(args[i+1:], " "))
	}
	var out, errs testutil.Log
	audited := n.beginAudit(args[0])
	afs.watch = func(link string) {
		audited.noteWrite(link)
		r.watch(link, out.String()+errs.String())
	}
	began := w.now()
	code = cli.Run(ctx, append([]string{fmt.Sprintf("--timeout=%g", r.timeout.Seconds()), "--window=10"}, withoutEncryption(args)...), &out, &errs, env)
	audited.end(code)
	w.stat(func(s *stats) {
		s.commands++
		if code != 0 {
			s.refused++
		}
	})
	text = strings.TrimSpace(out.String() + errs.String())
	first, _, _ := strings.Cut(text, "\n")
	w.note("%s: marsadm %s -> %d after %v (%s)", n.name, line, code, w.now()-began, first)
	return code, text
}

// environment returns the machine as marsadm and the agent of the pools see it.
func (n *node) environment(fs vfs.FS) control.Env {
	diskSize := func(path string, _ bool) (int64, error) { return n.w.s.diskSize(path), nil }
	if n.w.model != nil {
		diskSize = func(path string, exclusive bool) (int64, error) {
			if exclusive && n.files().OpenCount(path) > 0 {
				return 0, device.ErrInUse
			}
			return fileSize(fs, path)
		}
	}
	return control.Env{
		Getenv: func(k string) string {
			return map[string]string{"MARS_ROOT": root, "MARS_NODE": n.name, "MARS_PATH": "/nowhere", "ETC_MARSADM": "/nowhere"}[k]
		},
		Hostname:     func() (string, error) { return n.name, nil },
		Now:          n.clock.now,
		Daemon:       n.daemon,
		FS:           fs,
		IsMountPoint: func(string) (bool, error) { return true, nil },
		Addresses:    func() ([]string, error) { return []string{n.ip}, nil },
		Lookup: func(_ context.Context, h string) ([]string, error) {
			return nil, errors.New("no name service for " + h)
		},
		DiskSize:    diskSize,
		DiskPresent: func(path string) bool { _, err := diskSize(path, false); return err == nil },
		SyncAll:     func() {},
		Poll:        100 * time.Millisecond,
	}
}

func fileSize(fs vfs.FS, path string) (int64, error) {
	f, err := fs.OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return f.Size()
}

// takeForce reports whether a forced failover to this node was ordered. Only the first call returns true.
func (n *node) takeForce() bool {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	f := n.force
	n.force = false
	return f
}

// failover makes n primary by pause-fetch and primary --force. marsadm failover is in failover_test.go.
func (n *node) failover(timeout time.Duration) bool {
	if s := n.snapshot(); n.foreign.Load() || (s != nil && status.Unconfirmed(s, string(res), n.name)) {
		n.w.note("the disk of %s is not a replica: no forced failover", n.name)
		return false
	}
	if code, _ := n.marsadm(timeout, "pause-fetch", string(res)); code != 0 {
		return false
	}
	began := n.w.now()
	n.beginForce()
	before := n.serving()
	code, _ := n.marsadm(timeout, "--force", "primary", string(res))
	n.endForce(before, began, code == 0)
	return code == 0
}

// beginForce notes that n is about to be designated without a handover.
func (n *node) beginForce() {
	n.w.mu.Lock()
	n.force, n.forcedAt, n.w.forced = true, n.w.now(), true
	n.w.mu.Unlock()
	n.w.outdate(n)
}

// endForce notes the end of the command that beginForce has announced. before is the device that n had until then.
func (n *node) endForce(before *session, began time.Duration, ok bool) {
	// A command that fails may already have designated the node.
	if v, err := n.storedLink(schema.Primary.Of(res).Path); !ok && err == nil && v != n.name {
		n.takeForce()
	}
	if before != nil && before == n.serving() {
		n.takeForce() // it was primary already, so there is no new branch
		if ok {
			n.w.reclaim(before.hist)
		}
	}
	n.designated(began)
}

// serving returns the device of the node; nil if it has none.
func (n *node) serving() *session {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	for _, x := range n.w.sessions {
		if x.n == n && x.serves() {
			return x
		}
	}
	return nil
}

// primary does a handover to n.
func (n *node) primary(timeout time.Duration) bool {
	began := n.w.now()
	code, _ := n.marsadm(timeout, "primary", string(res))
	n.designated(began)
	return code == 0
}

// designated checks whether a command has designated n. Then forced failovers to other nodes that were ordered before
// the command began are void, unless their command still runs.
func (n *node) designated(began time.Duration) {
	if v, err := n.storedLink(schema.Primary.Of(res).Path); err != nil || v != n.name {
		return
	}
	for _, x := range n.w.nodes {
		n.w.mu.Lock()
		x.force = x.force && (x == n || x.forcedAt >= began || len(x.admin) > 0)
		n.w.mu.Unlock()
	}
}

// adminFS informs marsd about changes of the command, as inotify does.
type adminFS struct {
	vfs.FS
	inc *incarnation
	end func() // cancels the context of the command
	// watch is called before a link is written.
	watch func(link string)

	mu   sync.Mutex
	dirs map[string]bool
	left int64 // the command is killed at this step, counted from 1
	dead bool
}

var errKilled = errors.New("the command has been killed")

// step is called before every change. After the command was killed it may still try to clean up, but nothing changes
// any more.
func (a *adminFS) step(what, name string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	row := schema.Find(strings.TrimPrefix(name, root+"/")).Row
	if !a.dead && row == schema.WakeRequest.Row {
		return nil // recorded scenarios count one step for it and the request that follows
	}
	if !a.dead && (row == schema.CompareRequest.Row || row == schema.CompareAnswer.Row) {
		return nil // recorded scenarios count the steps of a join from after the comparison of its disks
	}
	if !a.dead && isEventFile(name) {
		return nil // package eventlog tests a kill at each of these steps
	}
	a.left--
	if a.left == 0 {
		a.dead = true
		a.inc.n.kills.Add(1)
		a.inc.n.w.note("%s: marsadm is killed before it can %s %s", a.inc.n.name, what, name)
		a.end()
	}
	if a.dead {
		return errKilled
	}
	return nil
}

func (a *adminFS) touched(name string) {
	dir, ok := strings.CutPrefix(path.Dir(name), root)
	if !ok || strings.HasPrefix(path.Base(name), ".tmp.") || isEventFile(name) {
		return
	}
	if n := a.inc.n; n.w.model != nil {
		n.events.report(name)
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.dirs == nil {
		a.dirs = map[string]bool{}
		time.AfterFunc(2*time.Millisecond, a.tell)
	}
	a.dirs[strings.TrimPrefix(dir, "/")] = true
}

func (a *adminFS) tell() {
	a.mu.Lock()
	dirs := a.dirs
	a.dirs = nil
	a.mu.Unlock()
	inc := a.inc.n.life() // marsd may have been restarted meanwhile
	if inc == nil || inc.isDead() || inc.node.Tree() == nil {
		return
	}
	t := inc.node.Tree()
	for d := range dirs {
		_, _ = t.Rescan(d) // the event only says that something has changed
	}
}

func (a *adminFS) Symlink(target, name string, mtime time.Time) error {
	a.mu.Lock()
	dead := a.dead
	a.mu.Unlock()
	if dead {
		return errKilled
	}
	return a.FS.Symlink(target, name, mtime)
}

func (a *adminFS) Rename(from, to string) error {
	if err := a.step("write", to); err != nil {
		return err
	}
	if !isEventFile(to) {
		a.watch(strings.TrimPrefix(to, root+"/"))
	}
	err := a.FS.Rename(from, to)
	a.touched(to)
	return err
}

func (a *adminFS) Remove(name string) error {
	if err := a.step("remove", name); err != nil {
		return err
	}
	err := a.FS.Remove(name)
	a.touched(name)
	return err
}

func (a *adminFS) Mkdir(name string, perm fs.FileMode) error {
	if _, err := a.Lstat(name); err == nil && a.inc.n.w.drawsLife() {
		return a.FS.Mkdir(name, perm) // no change; the schedules of the other seeds count it
	}
	if err := a.step("make", name); err != nil {
		return err
	}
	err := a.FS.Mkdir(name, perm)
	a.touched(name)
	return err
}

func (a *adminFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if flag&os.O_CREATE != 0 {
		if err := a.step("create", name); err != nil {
			return nil, err
		}
		defer a.touched(name)
	}
	f, err := a.FS.OpenFile(name, flag, perm)
	return f, err
}

// TryLock makes adminFS a vfs.locker.
func (a *adminFS) TryLock(dir string) (unlock func(), err error) {
	if _, held := a.inc.locks.LoadOrStore(dir, true); held {
		return nil, vfs.ErrLocked
	}
	return func() { a.inc.locks.Delete(dir) }, nil
}

func isOn(v string) bool { return value.Switch(v) }
