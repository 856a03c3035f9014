package sim

import (
	"bytes"
	"context"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"mars/cmd/marsadm/cli"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/internal/storage/timeline"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/crashfs"
)

// All nodes of a scenario have one file server mounted, which can fail. This file checks P24 on its targets.

const (
	serverMount   = "/server"
	archiveTarget = serverMount + "/archive"
	backupTarget  = serverMount + "/backup"
)

// serverFaults has the faults of the step "store". A failed sync of a directory is an upload whose answer is lost.
var serverFaults = map[string]crashfs.Fault{
	"away":  {Ops: crashfs.OpOpen | crashfs.OpWrite | crashfs.OpSyncDir, Err: syscall.EIO},
	"full":  {Ops: crashfs.OpWrite, Err: syscall.ENOSPC, Short: true},
	"flaky": {Ops: crashfs.OpSyncDir | crashfs.OpRename | crashfs.OpWrite, Err: syscall.EIO, Prob: 0.15},
}

// setServerFault replaces the fault of the file server. Any other name ends it.
func (m *model) setServerFault(name string) {
	if m.mendServer != nil {
		m.mendServer()
	}
	m.mendServer = nil
	if fault, ok := serverFaults[name]; ok {
		m.mendServer = m.server.Inject(fault)
	}
}

// of returns the file system of a path.
func (f modelFS) of(name string) vfs.FS {
	if strings.HasPrefix(name, serverMount) {
		return f.n.w.model.server
	}
	return f.FS
}

func (f modelFS) Remove(name string) error                   { return f.of(name).Remove(name) }
func (f modelFS) Mkdir(name string, perm fs.FileMode) error  { return f.of(name).Mkdir(name, perm) }
func (f modelFS) Lstat(name string) (fs.FileInfo, error)     { return f.of(name).Lstat(name) }
func (f modelFS) ReadDir(name string) ([]fs.DirEntry, error) { return f.of(name).ReadDir(name) }
func (f modelFS) SyncDir(name string) error                  { return f.of(name).SyncDir(name) }

func (f modelFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	file, err := f.of(name).OpenFile(name, flag, perm)
	if err == nil && (strings.HasPrefix(name, "/dev/") || strings.HasPrefix(name, poolDir)) {
		file = modelDisk{file, f.n, name}
	}
	return file, err
}

func drawSetArchive(d drawer) string {
	if n := d.nodeWith((*node).archives); n != "" && d.rng.IntN(4) > 0 {
		return d.pick("store away", "store full", "store flaky", "store sound", n+": archive wait r\n"+drawSpoil(d, archiveTarget)) + "\n" + d.write()
	}
	return d.member() + ": set-archive r " + d.pick(archiveTarget+" 7d --interval=1s", archiveTarget+" 7d", "off")
}

func drawBackup(d drawer) string {
	backup := d.member() + ": backup r " + backupTarget
	if len(d.versions)%3 > 0 {
		return backup
	}
	return joinSteps(backup, drawSpoil(d, backupTarget), backup)
}

func (n *node) archives() bool { return schema.Archived.Of(res, n.name).Get(n.snapshot()).Keep > 0 }

// storedPointInTime is a moment that a command has reported as stored, or that a target has listed.
type storedPointInTime struct {
	target, pointInTime, branch string
	versions                    []*version
	at                          time.Duration // from which its age counts
}

var reportedPosition = regexp.MustCompile(`has r (?:at|up to) (log-\S+,\d+),`)

// noteStored: backup and archive wait have stored the present, unless they warn.
func noteStored(m *model, c *command) {
	if !c.has(string(res)) { // prune, check, or another resource
		return
	}
	s := storedPointInTime{archiveTarget, reportedPosition.FindStringSubmatch(c.text)[1], c.on.name, m.versions[c.common:], c.began}
	if c.args[0] == "backup" {
		s.target = backupTarget
	}
	if c.undisturbed && c.hadDevice && len(m.heads) == 1 && !strings.Contains(c.text, "WARNING") {
		s.versions = m.seen(c)
	}
	m.stored = append(m.stored, s)
}

// memoryDisk is an archive.Disk.
type memoryDisk []byte

func (d memoryDisk) ReadAt(p []byte, off int64) (int, error)  { return copy(p, d[off:]), nil }
func (d memoryDisk) WriteAt(p []byte, off int64) (int, error) { return copy(d[off:], p), nil }
func (d memoryDisk) Zero(off, length int64) error             { clear(d[off:][:length]); return nil }

// openTarget lists a target; nil if it has no resource.
func (m *model) openTarget(target string) *archive.Archive {
	s, key, _ := archive.Access{}.Open(target, m.server, time.Now)
	dirs, err := archive.Resources(context.Background(), s, "")
	if err != nil {
		return nil
	}
	a, _ := archive.Open(context.Background(), s, dirs[0], key, time.Time{})
	return a
}

// restore restores a moment onto disks with other data, and compares it with some versions. It returns the error of the
// search for the moment.
func (m *model) restore(a *archive.Archive, pointInTime, branch string, versions []*version) error {
	at, _ := timeline.ParsePointInTime(pointInTime, time.Time{})
	if noted, ok := m.times[pointInTime]; ok {
		at.Time = m.w.begin.Add(noted)
	}
	if a == nil {
		return fs.ErrNotExist
	}
	p, err := a.Find(context.Background(), at, branch)
	if err != nil {
		return err
	}
	disks := map[string]archive.Disk{}
	for _, v := range p.Layout.Volumes() {
		disks[v.Name] = memoryDisk(bytes.Repeat([]byte{1}, int(v.Size)))
	}
	err = p.Restore(context.Background(), disks, false, func(_, _ int64) {})
	if err != nil && len(m.spoiled) > 0 {
		return err
	}
	have := state{p.Layout, make([]byte, p.Layout.Size())}
	for piece := range p.Layout.Pieces(0, p.Layout.Size()) {
		if !piece.Hole {
			disks[piece.Volume].ReadAt(have.data[piece.Addr:][:piece.Len], piece.Off)
		}
	}
	if m.misrestore != nil {
		m.misrestore(&have)
	}
	if wrong := m.mismatch(have, versions); err != nil || wrong != "" {
		m.w.violation("P24", "the restore of %q from %s at %v: %v %s", pointInTime, p.Chain.Name, p.At, err, wrong)
	}
	m.succeeded["restore"]++
	return nil
}

// onAnyBranch returns the versions that a mark or a noted time can mean in an archive.
func (m *model) onAnyBranch(pointInTime string) (list []*version) {
	at, isTime := m.times[pointInTime]
	if !isTime {
		return m.marks[pointInTime]
	}
	for _, v := range m.versions {
		continued := slices.ContainsFunc(m.versions, func(next *version) bool { return slices.Equal(next.parents, []*version{v}) })
		if !continued {
			list = append(list, v.at(at)...)
		}
	}
	return list
}

// mustRestore is the step "restore": the archive has to have a mark or a noted time.
func (m *model) mustRestore(pointInTime string) {
	if err := m.restore(m.openTarget(archiveTarget), pointInTime, "", m.onAnyBranch(pointInTime)); err != nil {
		m.w.violation("must", "the archive lacks %s: %v", pointInTime, err)
	}
}

// checkArchives: in a healthy cluster each archive catches up. Each moment that a command has reported or a listing
// shows can be restored, and each restored moment is exact.
func (m *model) checkArchives() {
	for _, n := range m.members() {
		if n.archives() && !m.differs(n) && !m.w.failed() {
			if c := m.run(n, 0, "archive", "wait", string(res)); c.code != cli.ExitDone {
				m.w.violation("P24", "%q fails in a healthy cluster: %s", c, c.text)
			}
		}
	}
	for _, target := range []string{archiveTarget, backupTarget} {
		m.checkOffers(target)
		a := m.openTarget(target)
		if a != nil && !slices.Contains(m.spoiled, target) {
			a.Check(context.Background(), false, func(_, _ int64) {}, func(err error) { m.w.violation("P24", "%v", err) })
		}
		promised := slices.DeleteFunc(slices.Clone(m.stored), func(s storedPointInTime) bool {
			return s.target != target || slices.Contains(m.pointsInTime.unmarked, s.pointInTime)
		})
		for _, s := range append(promised, m.listedPointsInTime(a, target)...) {
			if err := m.restore(a, s.pointInTime, s.branch, s.versions); err != nil {
				m.w.violation("P24", "%s does not restore %s of %s: %v", target, s.pointInTime, s.branch, err)
			}
			m.demanded["restore"]++
		}
		for _, pointInTime := range m.pointInTimeNames() {
			_ = m.restore(a, pointInTime, "", m.onAnyBranch(pointInTime)) // it can lie in a gap, or need a branch
		}
	}
}
