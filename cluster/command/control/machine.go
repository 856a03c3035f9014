package control

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"mars/cluster/model/elapsed"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/linux"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/symlinktree"
)

// The code in machine*.go reads what reports need from this machine beside the tree: the lock of marsd, logfiles, disks
// and mounts.

// StatusContext returns what a report of node is made from, with the limits of marsadm. It is a snapshot: make a new one for
// each report.
func StatusContext(tree *symlinktree.Tree, node string) *status.Context {
	files := LocalLogs{FS: vfs.OS, Root: tree.Root(), Node: node}
	ages := NewAges(vfs.OS, tree.Root(), node, time.Now)
	return &status.Context{
		Tree: tree.Snapshot(), Node: node, Host: node, Root: tree.Root(), Daemon: ages.Daemon(),
		Now: tree.Clock().Now(), Real: time.Now(), LinkAge: ages.OfLink, LogAge: ages.OfRecord,
		Window: status.DefaultWindow, Stuck: status.DefaultStuck, Threshold: status.DefaultThreshold,
		FreeSpace:   func() (free, total int64, err error) { return vfs.OS.FreeSpace(tree.Root()) },
		Logs:        files.Once(),
		Written:     files.Written,
		DiskPresent: diskPresent,
		Mounts:      sync.OnceValue(mountsOf),
		Resolve:     ResolveDisk,
	}
}

// daemonOf reads the lock file of marsd below root: whether marsd runs, and what it has measured. It returns nil without
// a lock file. A marsd that starts just then finds the lock taken, and tries again.
func daemonOf(root string) *status.Daemon { return daemonAt(root, linux.Uptime()) }

func daemonAt(root string, reading time.Duration) *status.Daemon {
	f, err := os.Open(filepath.Join(root, symlinktree.DaemonLock))
	if err != nil {
		return nil
	}
	defer f.Close()
	d := &status.Daemon{Locked: unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil}
	if data, err := io.ReadAll(f); err == nil {
		d.Measured = status.ParseMeasured(data, linux.BootID(), reading)
	}
	d.TreeFault = treeFault(root, d)
	return d
}

// daemonAt returns the facts about marsd of this machine, with their durations at a reading of the uptime.
func (s *Session) daemonAt(reading time.Duration) *status.Daemon {
	if s.Env.Daemon != nil {
		return s.Env.Daemon()
	}
	return daemonAt(s.Tree.Root(), reading)
}

// LocalLogs reads the logfiles of a node below its root.
type LocalLogs struct {
	FS         vfs.FS
	Root, Node string
	Failed     func(res string, err error) // may be nil
}

// List returns the logfiles of a resource. After an error there are none, as for a resource without a directory.
func (l LocalLogs) List(res string) []logfile.Info {
	list, err := logfile.ListWritten(l.FS, l.Root+"/"+symlinktree.Resource(res).Dir(), l.Node)
	if err != nil {
		if l.Failed != nil {
			l.Failed(res, err)
		}
		return nil
	}
	return list
}

// Once returns a List that reads each directory once, so that all numbers of one report describe the same point in
// time.
func (l LocalLogs) Once() func(res string) []logfile.Info {
	known := make(map[string][]logfile.Info)
	return func(res string) []logfile.Info {
		list, ok := known[res]
		if !ok {
			list = l.List(res)
			known[res] = list
		}
		return list
	}
}

// Written returns when the record at a position of a logfile was written.
func (l LocalLogs) Written(res string, at logfile.Position) (time.Time, bool) {
	f, err := l.FS.OpenFile(l.Root+"/"+symlinktree.Resource(res).Dir()+"/"+at.Log.String(), os.O_RDONLY, 0)
	if err != nil {
		return time.Time{}, false // it has just been deleted
	}
	defer f.Close()
	return logfile.StampAt(f, at.Offset)
}

// ResolveDisk returns path without symlinks, "" if the file does not exist.
func ResolveDisk(path string) string {
	real, err := filepath.EvalSymlinks(path)
	if err != nil {
		return ""
	}
	return real
}

// mountsOf reads the mount table of this process.
func mountsOf() []status.Mount {
	table, _ := linux.ReadMounts(linux.OwnMounts)
	var out []status.Mount
	for _, m := range table {
		out = append(out, status.Mount{Device: m.Source, Point: m.Point, FSType: m.Type, Flags: m.Flags()})
	}
	return out
}

// diskDirs has a *wait.CallTimeout for each directory with disks.
var diskDirs sync.Map

// statLimit is how long a report waits for the file system of a disk.
const statLimit = 2 * time.Second

// diskPresent reports whether path is a block device or a regular file. A path that does not answer counts as present.
func diskPresent(path string) bool {
	var st fs.FileInfo
	var err error
	guard, _ := diskDirs.LoadOrStore(filepath.Dir(path), new(wait.CallTimeout))
	if !guard.(*wait.CallTimeout).Do(statLimit, func() { st, err = os.Stat(path) }) {
		return true
	}
	if err != nil {
		return false
	}
	m := st.Mode()
	blockDevice := m&fs.ModeDevice != 0 && m&fs.ModeCharDevice == 0
	return m.IsRegular() || blockDevice
}

// SameFile reports whether two paths name the same file or block device.
func SameFile(a, b string) bool {
	x, err := os.Stat(a)
	y, yerr := os.Stat(b)
	if err != nil || yerr != nil {
		return false
	}
	s, ok := x.Sys().(*syscall.Stat_t)
	u, uok := y.Sys().(*syscall.Stat_t)
	bothDevices := ok && uok && x.Mode()&y.Mode()&os.ModeDevice != 0
	return os.SameFile(x, y) || (bothDevices && s.Rdev == u.Rdev)
}

// Ages reads what marsd has noted about the ages of links and records. It reads each file once, when it is needed.
//
// The ages of links and the silence of nodes are those at the creation of the Ages. A report compares the two, so
// neither may grow while a slow command makes it.
type Ages struct {
	Links      func() *elapsed.Links
	file       func(path string) elapsed.File
	root, node string
	reading    time.Duration // of the uptime
	logs       map[string]*elapsed.Log
}

// NewAges returns the ages of a node below its root. now is the wall clock.
func NewAges(fsys vfs.FS, root, node string, now func() time.Time) *Ages {
	a := &Ages{root: root, node: node, reading: linux.Uptime(), logs: make(map[string]*elapsed.Log)}
	a.file = func(path string) elapsed.File {
		return elapsed.File{FS: fsys, Path: filepath.Join(root, path), Now: now}
	}
	a.Links = sync.OnceValue(func() *elapsed.Links { return elapsed.OpenLinks(a.file(schema.LinkAgesFile.Of(node).Path)) })
	return a
}

// OfLink implements status.Context.LinkAge.
func (a *Ages) OfLink(stamp, now symlinktree.Stamp) time.Duration {
	return a.Links().AgeAt(stamp, now, a.reading)
}

// Daemon implements status.Context.Daemon.
func (a *Ages) Daemon() *status.Daemon { return daemonAt(a.root, a.reading) }

// OfRecord implements status.Context.LogAge.
func (a *Ages) OfRecord(res string, at logfile.Position) (least, most time.Duration, ok bool) {
	if a.logs[res] == nil {
		a.logs[res] = elapsed.OpenLog(a.file(schema.LogAgesFile.Of(symlinktree.Resource(res), a.node).Path))
	}
	return a.logs[res].Age(at)
}
