package ops

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/drill"
	"mars/cluster/model/refusal"
	"mars/cluster/model/verifystate"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
	"mars/internal/sys/lists"
	"mars/logfile"
	"mars/symlinktree"
)

// The code in pitr*.go has the commands about snapshots and point-in-time recovery: retention, restore points,
// protection, failover tests and rollbacks.

// SnapshotOptions describe a snapshot.
type SnapshotOptions struct {
	Writable bool
	At       string // a point in time as people type it; "": the present
	// ForDrill is set for the temporary snapshot of a scheduled drill. Commands ignore it, and nothing waits for its
	// deletion after the context has ended, because marsd may be stopping.
	ForDrill bool
}

// TakeSnapshot takes a named snapshot on this node, and waits until it can be used. In a dry run the report is zero.
func TakeSnapshot(ctx context.Context, s *control.Session, name string, o SnapshotOptions) (status.SnapshotReport, error) {
	s.ChangeSet.NoteChange()
	r, taken, err := takeSnapshot(ctx, s, schema.SnapshotRequest{Order: schema.OrderTake, Name: name, Writable: o.Writable, PointInTime: o.At})
	if r == nil {
		return taken, err
	}
	r.Withdraw()
	if taken.Problem != "" {
		s.Warn("snapshot %s lacks its socket or its block device: %s", name, taken.Problem)
	}
	s.Done("took snapshot %s of %s on %s at %s", name, s.Res, s.Host, taken.Position)
	if o.At != "" {
		s.Inform("it has the writes up to %s", timeline.ExactText(taken.Exact.In(s.Env.Now().Location())))
	}
	return taken, nil
}

// pointInTimeHint tells where to look for a point in time that this node lacks. An archive can have recovery points of
// former writers, which no member reports.
func pointInTimeHint(s *control.Session) string {
	hint := fmt.Sprintf("marsadm timeline %s shows the recovery window and the restore points", s.Res)
	if others := otherKeepers(s); len(others) > 0 {
		hint += "; other members with a recovery window: " + rules.Words(others)
	}
	for _, m := range symlinktree.Members(s.Tree, s.Res) {
		if a := schema.Archived.Of(s.Res, m).Get(s.Tree); a.Target != "" {
			return hint + "; the archive can have further recovery points: marsadm archive list " + input.ShellWord(cmp.Or(a.Name, a.Target))
		}
	}
	return hint
}

// takeSnapshot waits until marsd has taken a snapshot. It returns the request, which is nil after an error and in a dry
// run.
func takeSnapshot(
	ctx context.Context, s *control.Session, order schema.SnapshotRequest,
) (r *snapshotRequest, taken status.SnapshotReport, err error) {
	if err := snapshot.CheckName(order.Name); err != nil {
		return nil, taken, refusal.Usage("%v", err)
	}
	if err := checkSnapshotHost(ctx, s); err != nil {
		return nil, taken, err
	}
	if err := rules.CheckSnapshot(s.Tree, s.Res, s.Host, order.Name, order.PointInTime != ""); err != nil {
		return nil, taken, err
	}
	hint := fmt.Sprintf("marsadm why %s", s.Res)
	if order.PointInTime != "" {
		if order.PointInTime, err = ownPointInTime(s, order.PointInTime); err != nil {
			return nil, taken, err
		}
		hint = pointInTimeHint(s)
	}
	var accepted []volume.Volume
	if order.PointInTime == "" {
		accepted = diskstate.LacksAtPosition(s.Tree, s.Res, s.Host)
	}
	if err := confirmMissingVolumes(s, accepted); err != nil {
		return nil, taken, err
	}
	what := "take snapshot " + order.Name
	if order.Order == schema.OrderBorrow {
		what = "take a temporary snapshot"
	}
	r, err = requestSnapshot(s, fmt.Sprintf("%s of %s on %s", what, s.Res, s.Host), order)
	if r == nil {
		return nil, taken, err
	}
	a, err := r.Await(ctx, "the snapshot is ready", "")
	list := s.Status().Snapshots(s.Host)
	switch i := slices.IndexFunc(list, func(x status.SnapshotReport) bool { return x.Name == order.Name }); {
	case err != nil:
	case a.Verdict == schema.SnapshotExists:
		err = rules.SnapshotExists(s.Res, order.Name, a.Text)
	case a.Verdict != schema.SnapshotTaken:
		err = refusal.New(hint, "marsd cannot take the snapshot: %s", a.Text)
	case i < 0 || list[i].EndCause != "":
		err = refusal.New(hint, "the snapshot has ended at once")
	default:
		if order.PointInTime == "" {
			err = confirmMissingVolumes(s, addedMeanwhile(s, list[i], accepted))
		}
		if err == nil {
			return r, list[i], nil
		}
		if order.Order == schema.OrderTake { // a temporary snapshot ends with its request
			r.Withdraw()
			return nil, taken, errors.Join(err, DeleteSnapshot(ctx, s.Quietly(), order.Name))
		}
	}
	r.Withdraw()
	return nil, taken, err
}

// confirmMissingVolumes needs consent to a snapshot without volumes that this node has not copied.
func confirmMissingVolumes(s *control.Session, missing []volume.Volume) error {
	hazard := control.Hazard{Question: "Take that snapshot?", Remedy: "run the command on a member with all volumes", Code: refusal.Precondition}
	for _, v := range missing {
		effect := fmt.Sprintf("%s lacks the volume %s, so the snapshot has only the other volumes", s.Host, volume.DeviceName(s.Res, v.Name))
		hazard.Effects = append(hazard.Effects, effect)
	}
	return s.RequireConsent(hazard)
}

// addedMeanwhile returns the volumes that a new snapshot lacks, apart from those whose lack the caller has accepted.
func addedMeanwhile(s *control.Session, taken status.SnapshotReport, accepted []volume.Volume) []volume.Volume {
	return lists.Filter(diskstate.LacksAtPosition(s.Tree, s.Res, s.Host), func(v volume.Volume) bool {
		isTaken := slices.ContainsFunc(taken.Volumes, func(x status.SnapshotVolumeReport) bool { return x.Name == v.Name })
		return !isTaken && !slices.Contains(accepted, v)
	})
}

// releaseTimeout limits the wait for the deletion of a temporary snapshot, which also follows an interruption.
const releaseTimeout = time.Minute

// withSnapshot takes a temporary snapshot, calls use, and deletes the snapshot. ctx limits only the wait for it. If the
// snapshot has ended meanwhile, the error says so, and the result of use is worthless. A dry run does not call use.
func withSnapshot(ctx context.Context, s *control.Session, o SnapshotOptions, use func(status.SnapshotReport)) error {
	prefix, releasing := "tmp-", context.Background()
	if o.ForDrill {
		prefix, releasing = drill.SnapshotPrefix, ctx
	}
	name := prefix + strings.ToLower(rand.Text()[:8])
	r, taken, err := takeSnapshot(ctx, s, schema.SnapshotRequest{Order: schema.OrderBorrow, Name: name, Writable: o.Writable, PointInTime: o.At})
	if r == nil {
		return err
	}
	defer r.Withdraw()
	if err := r.write(schema.OrderKeep); err != nil {
		return err
	}
	unexported := slices.ContainsFunc(taken.Volumes, func(v status.SnapshotVolumeReport) bool { return v.Socket == "" })
	if (taken.Socket == "" || unexported) && taken.Problem != "" {
		return refusal.New("", "marsd cannot export the snapshot: %s", taken.Problem)
	}
	use(taken)
	ctx, cancel := s.Within(releasing, releaseTimeout)
	defer cancel()
	var a schema.SnapshotAnswer
	if err = r.write(schema.OrderRelease); err == nil {
		a, err = r.Await(ctx, "the snapshot is deleted", schema.SnapshotTaken)
	}
	const hint = "discard what was read from it, and try again"
	switch {
	case err != nil:
		return refusal.New(hint, "marsd has not confirmed that the snapshot has lasted: %v", err)
	case a.Verdict != schema.SnapshotDeleted:
		return refusal.New(hint, "the snapshot has ended while it was in use: %s", a.Text)
	case a.Text != "":
		s.Warn("the snapshot is deleted, but its block device is still in use and gives I/O errors: %s", a.Text)
	}
	return nil
}

// DeleteSnapshot deletes a snapshot of this node. Without Force it refuses one that is in use.
func DeleteSnapshot(ctx context.Context, s *control.Session, name string) error {
	if err := snapshot.CheckName(name); err != nil {
		return refusal.Usage("%v", err)
	}
	if err := checkSnapshotHost(ctx, s); err != nil {
		return err
	}
	state, exists := schema.Snapshot.Of(s.Res, s.Host, name).Lookup(s.Tree)
	inUse := func(users string) error {
		return refusal.InUse.New("umount it and disconnect its clients; with --force they get I/O errors",
			"snapshot %s is in use: %s", name, users)
	}
	order := schema.SnapshotRequest{Order: schema.OrderDelete, Name: name}
	switch {
	case s.DryRun && !exists:
		s.Inform("%s has no snapshot %s on %s", s.Res, name, s.Host)
		return nil
	case s.Force:
		order.Order = schema.OrderForceDelete
	case s.DryRun && (state.Users != "" || state.Temporary):
		return inUse(cmp.Or(state.Users, "its command runs"))
	}
	if exists {
		s.ChangeSet.NoteChange()
	}
	if state.Users != "" && !s.Force {
		recountUsers(s)
	}
	r, err := requestSnapshot(s, fmt.Sprintf("delete snapshot %s of %s on %s", name, s.Res, s.Host), order)
	if r == nil {
		return err
	}
	defer r.Withdraw()
	switch a, err := r.Await(ctx, "the snapshot is deleted", ""); {
	case err != nil:
		return err
	case a.Verdict == schema.SnapshotInUse:
		return inUse(a.Text)
	case a.Verdict != schema.SnapshotDeleted:
		return fmt.Errorf("marsd cannot delete snapshot %s: %s", name, a.Text)
	case a.Text != "":
		s.Warn("the block device of snapshot %s is still in use and gives I/O errors: %s", name, a.Text)
	}
	if exists {
		s.Done("deleted snapshot %s of %s on %s", name, s.Res, s.Host)
	} else {
		s.Done("%s has no snapshot %s on %s", s.Res, name, s.Host)
		for _, other := range s.Status().Snapshots(status.Members(s.Tree, string(s.Res))...) {
			if other.Name == name && other.Host != s.Host {
				s.Inform("%s has one of that name: delete it there", other.Host)
			}
		}
	}
	return nil
}

// AwaitSnapshotDevices waits until the exported snapshots of this node have the block devices that attach-fuse has
// asked for. It warns of those that marsd cannot make.
func AwaitSnapshotDevices(ctx context.Context, s *control.Session) error {
	if names, _ := rules.LiveSnapshots(s.Tree, s.Res, s.Host); len(names) == 0 || s.NoWait || !s.DaemonRuns() {
		return nil
	}
	var list []status.SnapshotReport
	err := s.Await(ctx, s.Where(), "the snapshots have their block devices",
		[]string{schema.StatusDir.Of(s.Res, s.Host).Path}, func(*symlinktree.Snapshot) (bool, string) {
			list = s.Status().Snapshots(s.Host)
			for _, x := range list {
				lacking := slices.ContainsFunc(x.Volumes, func(v status.SnapshotVolumeReport) bool { return v.Device == "" })
				if x.Socket != "" && (x.Device == "" || lacking) && x.Problem == "" {
					return false, "snapshot " + x.Name + " has none"
				}
			}
			return true, ""
		})
	for _, x := range list {
		if x.Device != "" {
			s.Done("%s is the block device of snapshot %s", x.Device, x.Name)
		} else if x.Socket != "" && err == nil {
			s.Warn("snapshot %s has no block device: %s", x.Name, x.Problem)
		}
		for _, v := range x.Volumes {
			if v.Device != "" {
				s.Done("%s is the block device of the volume %s of snapshot %s", v.Device, v.Name, x.Name)
			} else if x.Device != "" && err == nil {
				s.Warn("the volume %s of snapshot %s has no block device: %s", v.Name, x.Name, v.Problem)
			}
		}
	}
	return err
}

// exportsTimeout is how long a command that has closed the disk waits until its snapshots are exported again.
const exportsTimeout = 30 * time.Second

// awaitExportsAgain waits until the snapshots have the sockets and block devices again that they had before the disk was
// closed, so that the next command can use them. It only warns if they are late, because the caller has done its work.
func awaitExportsAgain(ctx context.Context, s *control.Session, before []status.SnapshotReport) {
	before = slices.DeleteFunc(before, func(x status.SnapshotReport) bool { return x.Socket == "" })
	if len(before) == 0 || s.NoWait || s.DryRun || !s.HostRuns() {
		return
	}
	ctx, cancel := s.Within(ctx, exportsTimeout)
	defer cancel()
	late := ""
	err := s.Await(ctx, s.Where(), "the snapshots are exported again", []string{schema.StatusDir.Of(s.Res, s.Host).Path},
		func(*symlinktree.Snapshot) (bool, string) {
			late = firstUnexported(before, s.Status().Snapshots(s.Host))
			return late == "", "snapshot " + late + " is not"
		})
	if err != nil {
		s.Warn("snapshot %s cannot be opened until the resync has begun; marsadm snapshot-list %s shows its device then", late, s.Res)
	}
}

// firstUnexported returns the name of a snapshot that lacks a socket or a block device that it had before; "" if there
// is none. Snapshots that have ended or have failed do not count.
func firstUnexported(before, now []status.SnapshotReport) string {
	devices := func(x status.SnapshotReport) (count int) {
		for _, v := range append([]status.SnapshotVolumeReport{{Device: x.Device}}, x.Volumes...) {
			if v.Device != "" {
				count++
			}
		}
		return count
	}
	for _, x := range now {
		i := slices.IndexFunc(before, func(old status.SnapshotReport) bool { return old.Name == x.Name })
		if i < 0 || x.EndCause != "" || x.Problem != "" {
			continue
		}
		if x.Socket == "" || devices(x) < devices(before[i]) {
			return x.Name
		}
	}
	return ""
}

// recountUsers lets marsd search for the users of its devices now. By itself it can take longer than rewindUsersTimeout.
func recountUsers(s *control.Session) {
	if err := s.Trigger(control.ExchangeChanges); err != nil {
		s.Detail("%v", err)
	}
}

// rewindUsersTimeout is how long a command waits until marsd has noticed that the last user of a snapshot has ended.
const rewindUsersTimeout = 3 * time.Second

// checkSnapshotsUnused refuses to close a disk without Force while one of its snapshots is in use.
func checkSnapshotsUnused(ctx context.Context, s *control.Session) error {
	_, used := rules.LiveSnapshots(s.Tree, s.Res, s.Host)
	if used == "" || !s.HostRuns() {
		return nil
	}
	if s.Force {
		s.Warn("%s; its users get I/O errors", used)
		return nil
	}
	if !s.DryRun {
		recountUsers(s)
		ctx, cancel := s.Within(ctx, rewindUsersTimeout)
		defer cancel()
		err := s.Await(ctx, s.Where(), "no snapshot is in use", []string{schema.StatusDir.Of(s.Res, s.Host).Path},
			func(t *symlinktree.Snapshot) (bool, string) {
				_, used = rules.LiveSnapshots(t, s.Res, s.Host)
				return used == "", used
			})
		if late := (*refusal.TimeoutError)(nil); !errors.As(err, &late) {
			return err
		}
	}
	return refusal.InUse.New("umount it and disconnect its clients; with --force they get I/O errors", "%s", used)
}

// fateOfSnapshots returns the sentence that says what an operation does to the snapshots of the host; none if the host
// has no snapshots.
func fateOfSnapshots(s *control.Session, fate string) []string {
	names, _ := rules.LiveSnapshots(s.Tree, s.Res, s.Host)
	if len(names) == 0 {
		return nil
	}
	return control.Effect("the snapshots of %s on %s %s: %s", s.Res, s.Host, fate, rules.Words(names))
}

// tellSnapshots reports a fate of the snapshots that loses nothing.
func tellSnapshots(s *control.Session, fate string) {
	for _, sentence := range fateOfSnapshots(s, fate) {
		s.Inform("%s", sentence)
	}
}

// ReportSnapshotDoubt returns an error with the code Salvaged if a scrub has cast doubt on the content of a snapshot of this node.
func ReportSnapshotDoubt(s *control.Session, snap status.SnapshotReport) error {
	at, err := logfile.ParsePosition(snap.Position)
	if err != nil {
		return nil // a dry run has no snapshot
	}
	return reportWrongRecoveryWindow(s, s.Host, at)
}

// reportWrongRecoveryWindow returns such an error if a recovery point can have wrong content on a host.
func reportWrongRecoveryWindow(s *control.Session, host string, at logfile.Position) error {
	if err := verifystate.CheckRecoveryWindow(s.Tree.Snapshot(), s.Res, host, at); err != nil {
		return refusal.Salvaged.New("check the data before you use it", "%v", err)
	}
	return nil
}

// UseSnapshot is withSnapshot for a user. It returns the error of use, or else the doubt about the content.
func UseSnapshot(ctx context.Context, s *control.Session, o SnapshotOptions, use func(status.SnapshotReport) error) error {
	var failed, doubt error
	err := withSnapshot(ctx, s, o, func(r status.SnapshotReport) {
		doubt = ReportSnapshotDoubt(s, r)
		failed = use(r)
	})
	return cmp.Or(err, failed, doubt)
}
