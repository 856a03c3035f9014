package operation

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/admin/control"
	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/admin/rules"
	"mars/cluster/internal/state/loss"
	"mars/cluster/status"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// makeDisk creates a sparse file as the disk if the command names a size instead of a disk. The file is beside the links of the tree, and
// stays when the host leaves the resource. undo deletes a new file if err is not nil.
func makeDisk(s *control.Session, a *rules.Disk) (undo func(err error) error, err error) {
	keep := func(err error) error { return err }
	if a.FileSize == 0 {
		return keep, nil
	}
	rel := schema.SparseDisk.Of(s.Host, s.Res).Path
	if a.Volume != volume.First {
		rel = schema.SparseVolume.Of(s.Host, string(s.Res), a.Volume).Path
	}
	a.Path = filepath.Join(s.Tree.Root(), rel)
	switch {
	case s.Host != s.Node:
		return nil, refusal.New("run it there, or name a disk", "a file for %s can only be made on that host", s.Host)
	case s.DryRun:
		s.Plan("would create a sparse file '%s' of %d bytes", a.Path, a.FileSize)
		return keep, nil
	}
	if err := s.MakeDir(filepath.Dir(rel)); err != nil {
		return nil, err
	}
	f, err := s.Env.FS.OpenFile(a.Path, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return keep, nil // the file is from an earlier membership, or from this command before
	}
	if err != nil {
		return nil, err
	}
	undo = func(err error) error {
		if err != nil {
			err = errors.Join(err, s.Env.FS.Remove(a.Path))
		}
		return err
	}
	if err := errors.Join(f.Truncate(a.FileSize), f.Close(), s.Env.FS.SyncDir(filepath.Dir(a.Path))); err != nil {
		return nil, undo(err)
	}
	return undo, nil
}

// measureDisk returns the size of the disk. It opens the disk as marsd does, which fails if the disk is in use.
func measureDisk(s *control.Session, a rules.Disk) (int64, error) {
	disk := a.Path
	if a.FileSize > 0 && s.DryRun {
		return a.FileSize, nil // the file does not exist yet
	}
	size, err := s.Env.DiskSize(disk, !s.Force)
	if err != nil {
		return 0, openErrorCode(err).New("name a block device or a regular file that nothing else uses",
			"disk %s cannot be used: %v", disk, err)
	}
	return size, nil
}

// openErrorCode returns the code for the error of a disk that cannot be opened.
func openErrorCode(err error) refusal.Code {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return refusal.NotFound
	case errors.Is(err, device.ErrInUse):
		return refusal.InUse
	}
	return refusal.Precondition
}

// CreateResource makes a new resource of a disk. The host becomes its primary.
func CreateResource(ctx context.Context, s *control.Session, a rules.Disk) error {
	if len(a.Further) > 0 {
		return &refusal.UsageError{Reason: "a new resource has one disk",
			Hint: fmt.Sprintf("afterwards: marsadm add-volume %s %s DISK", s.Res, a.Further[0].Volume)}
	}
	return s.Exclusively(ctx, "", func() error {
		undo, err := makeDisk(s, &a)
		if err != nil {
			return err
		}
		if !s.Force && rules.ResourceCreated(s.Tree, s.Res, s.Host, a) {
			s.Done("resource %s exists already, with %s on %s", s.Res, a.Path, s.Host)
			return nil
		}
		return undo(createWithDisk(ctx, s, a))
	})
}

func createWithDisk(ctx context.Context, s *control.Session, a rules.Disk) error {
	in := rules.CreateInput{Res: s.Res, Host: s.Host, Disk: a, Logs: s.Logs().List(string(s.Res)), Force: s.Force}
	// The disk of an existing resource is in use, so it must not be opened before these checks.
	if !s.Force {
		if err := rules.CheckNew(s.Tree, s.Res); err != nil {
			return err
		}
	}
	var err error
	if in.DiskSize, err = measureUnused(s, a); err != nil {
		return err
	}
	if in.Block, err = blockSizeOf(s, a); err != nil {
		return err
	}
	p, err := rules.PlanCreate(s.Tree.Snapshot(), in)
	if err != nil {
		return err
	}
	for _, b := range p.Batches {
		if err := s.Apply(b); err != nil {
			return err
		}
	}
	if err := s.Trigger(control.ExchangeChanges); err != nil {
		return err
	}
	tellUnusedRest(s, a, in.DiskSize)
	s.Done("created resource %s: %d bytes on %s, primary %s", s.Res, p.Size, a.Path, s.Host)
	if runs, err := s.FindDaemon(ctx); !runs && err == nil {
		s.Warn("marsd does not run on %s: the device appears when it is started", s.Node)
	}
	return nil
}

// askPrimaries asks other hosts with a device of the resource for its present users.
func askPrimaries(ctx context.Context, s *control.Session) {
	var hosts []string
	for _, m := range symlinktree.Members(s.Tree, s.Res) {
		if schema.IsPrimary.Of(s.Res, m).Get(s.Tree) && m != s.Node {
			hosts = append(hosts, m)
		}
	}
	if len(hosts) == 0 || s.DryRun || !s.DaemonRuns() {
		return
	}
	ctx, cancel := s.Within(ctx, leaveGrace)
	defer cancel()
	if silent, err := s.Ask(ctx, hosts, string(s.Res), control.ExchangeChanges); err != nil || len(silent) > 0 {
		s.Warn("%s does not answer: its device may be in use", rules.Words(hosts))
	}
}

// DeleteResource deletes the links and logs of the resource. With inUse it does so even while the device is open.
func DeleteResource(ctx context.Context, s *control.Session, inUse bool) error {
	if err := rules.CheckDelete(s.Tree, s.Res, s.Force); err != nil {
		return err
	}
	if len(symlinktree.Members(s.Tree, s.Res)) > 0 {
		askPrimaries(ctx, s)
		warnLoss(s, deletionLoss(s))
		s.WarnOfLoss("%s", rules.DeletionLoss(s.Tree, s.Res))
		if err := rules.CheckDeviceClosed(s.Tree, s.Res, inUse); err != nil {
			return err
		}
	}
	return s.Apply(rules.PlanDelete(s.Tree.Snapshot(), s.Res, s.Logs().List(string(s.Res))))
}

// checkSilent refuses to remove another host by force if it has been heard after since and uses its disk: it would write its links again.
func checkSilent(s *control.Session, since symlinktree.Stamp) error {
	last, ok := schema.Time.Of(s.Host).Lookup(s.Tree)
	if s.Host == s.Node || !schema.Attach.Of(s.Res, s.Host).Get(s.Tree) || !ok || last <= since {
		return nil
	}
	return refusal.InUse.New(fmt.Sprintf("on %s: marsadm down %s; marsadm leave-resource %s", s.Host, s.Res, s.Res),
		"%s is alive and uses its disk; --force takes out only a silent host", s.Host)
}

// LeaveResource ends the membership of the host.
func LeaveResource(ctx context.Context, s *control.Session) error {
	err := s.Alone(ctx, func() error { return leaveResource(ctx, s) })
	if !schema.Disk.Of(s.Res, s.Host).Exists(s.Tree) {
		s.Units.Remove(ctx, s) // it takes the same lock
	}
	return err
}

func leaveResource(ctx context.Context, s *control.Session) error {
	if err := rules.CheckLeave(s.Tree, s.Res, s.Host, s.Host != s.Node, s.Force); err != nil {
		return err
	}
	asked := s.Tree.Clock().Now()
	if _, err := s.WaitCluster(ctx, string(s.Res), control.ExchangeChanges); err != nil && !s.Force {
		return err
	}
	if err := rules.CheckLeave(s.Tree, s.Res, s.Host, s.Host != s.Node, s.Force); err != nil {
		return err
	}
	if err := checkSilent(s, asked); err != nil {
		return err
	}
	if err := removeMember(ctx, s); err != nil {
		return err
	}
	if len(status.Members(s.Tree, string(s.Res))) == 0 || s.DryRun {
		return nil
	}
	// The other members have to know before the last logs and links can be cleaned up.
	ctx, cancel := s.Within(ctx, leaveGrace)
	defer cancel()
	if _, err := s.WaitCluster(ctx, string(s.Res), control.ExchangeChanges); err != nil {
		s.Warn("%s has left %s, but not every peer has confirmed it yet: %v", s.Host, s.Res, err)
	}
	return purgeLogs(s, false)
}

// removeMember ends the membership of the session's host, and deletes its logs and links that are not needed any more.
func removeMember(ctx context.Context, s *control.Session) error {
	if err := rules.CheckUnprotected(s.Tree, s.Res, s.Host, "leave it"); err != nil && s.Host == s.Node {
		return err
	}
	disk := rules.DiskWords(s.Tree, s.Res, s.Host)
	warnOnlyHere(s, rules.OthersOf(s.Tree, s.Res, s.Host), disk)
	warnLoss(s, lossOn(s, loss.Everything&^loss.Volumes, s.Host)) // warnOnlyHere has named the last replica
	batch := append(rules.PlanLeft(s.Tree, s.Res, s.Host), rules.PlanLeave(s.Tree.Snapshot(), s.Res, s.Host)...)
	if retention := schema.Retention.Of(s.Res, s.Host); s.Host == s.Node && retention.Exists(s.Tree) {
		batch = append(batch, change.Unlink(retention.Path))
	}
	warnStopsConfirming(s, batch)
	if err := s.Apply(batch); err != nil {
		return err
	}
	return purgeLogs(s, false)
}

// errRace is the error of a join whose first log was deleted meanwhile.
var errRace = errors.New("the primary went on to another log meanwhile")
