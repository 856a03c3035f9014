package archiver

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"mars/cluster/daemon/snapshots"
	"mars/cluster/model/history"
	"mars/cluster/model/job"
	"mars/cluster/model/policy"
	"mars/device"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/internal/storage/archive/store"
	"mars/internal/storage/snapshot"
	"mars/internal/storage/timeline"
	"mars/internal/sys/lists"
	"mars/internal/sys/vfs"
	"mars/internal/sys/wait"
)

// Job carries out job.ArchiveJob.
func (a *Archiver) Job(ctx context.Context, o job.ArchiveOrder, r job.Run) (job.ArchiveResult, error) {
	if o.Force {
		o.ArchiveChoices = job.ArchiveChoices{Full: true, Create: true, Shorten: true}
	}
	result, err := a.carryOut(ctx, o, r.Progress)
	if errors.Is(err, store.ErrFull) {
		err = fmt.Errorf("%w; %s", err, fullAdvice)
	}
	if strings.HasPrefix(filepath.Base(o.AccessFile), archive.OrderFilePrefix) {
		a.wg.Go(func() { // marsadm removes it, unless it was killed. After a reload the next marsd needs it
			if wait.Sleep(a.ctx, time.Minute) == nil {
				_ = a.r.FS.Remove(o.AccessFile)
			}
		})
	}
	return result, err
}

func (a *Archiver) carryOut(ctx context.Context, o job.ArchiveOrder, progress func(string)) (none job.ArchiveResult, err error) {
	switch o.Action {
	case job.ArchiveWait, job.ArchiveDrain:
		return a.await(ctx, o.Action == job.ArchiveWait, progress)
	case job.ArchiveHandOver:
		a.successor.Store(&o.Successor)
		if f := a.continuous.Load(); f != nil {
			wait.TrySend(f.wake)
		}
		return none, nil
	}
	file, err := a.readAccess(o.AccessFile)
	if err != nil {
		return none, err
	}
	if o.Action == job.ArchiveLearn {
		return a.learn(ctx, o.Target, file.OrderFile)
	}
	progress("another backup of the resource runs")
	if err := a.orders.take(ctx); err != nil {
		return none, err
	}
	defer a.r.Wake()
	defer a.orders.release()
	progress("marsd opens the target")
	switch o.Action {
	case job.ArchiveOff:
		return a.carryOutOff(ctx, o.Target, progress)
	case job.ArchiveSet:
		return none, a.carryOutSet(ctx, o, file.Access)
	case job.ArchiveBackUp:
		return a.carryOutBackup(ctx, o, file.Access, progress)
	}
	return none, job.Unsupported.Errorf("marsd does not know the request %q", o.Action)
}

// carryOutOff stores the last writes and forgets a target, or with "" all of them. orders is held.
func (a *Archiver) carryOutOff(ctx context.Context, name string, progress func(string)) (job.ArchiveResult, error) {
	var result job.ArchiveResult
	_, known := a.file.find(func(t target) bool { return t.Target == name })
	if name != "" && !known && len(a.file.all()) > 0 {
		names := lists.Map(a.file.all(), func(t target) string { return t.Target })
		return result, fmt.Errorf("%s does not write to %s, only to %s", a.r.Node, name, strings.Join(names, ", "))
	}
	if t, set := a.file.continuous(); set && (name == "" || name == t.Target) {
		progress("marsd stores the last writes")
		result.Stale = a.drainForEnd(ctx, t)
	}
	return result, a.switchOff(name)
}

// carryOutSet begins or changes the continuous archive. It turns encryption off or shortens the lock only if the
// request says so. orders is held.
func (a *Archiver) carryOutSet(ctx context.Context, o job.ArchiveOrder, access archive.Access) (err error) {
	t, set := a.file.continuous()
	encrypted := set && t.Key != (archive.Key{}).Fingerprint()
	if encrypted && access.Key == "" && !o.Plain {
		return errEncrypted(t.Target)
	}
	if o.Policy.Lock < t.Policy.Lock && !o.Shorten {
		return job.NeedsForce.Errorf(
			"the archive has --lock %s: give that again; --shorten shortens or removes it for new recovery points",
			input.FormatSpan(t.Policy.Lock))
	}
	s := settings{Target: o.Target, Name: o.Name, Policy: o.Policy, Interval: o.Interval}
	if s.Name != "" {
		if access, err = a.resolve(&s); err != nil {
			return err
		}
	}
	return a.set(ctx, s, access, o)
}

// carryOutBackup stores a backup, unless its target has the continuous archive. orders is held.
func (a *Archiver) carryOutBackup(
	ctx context.Context, o job.ArchiveOrder, access archive.Access, progress func(string),
) (none job.ArchiveResult, err error) {
	switch t, set := a.file.continuous(); {
	case set && t.Target == o.Target:
		return none, fmt.Errorf("%s has the continuous archive: marsadm archive wait %s stores all writes, and marsadm mark sets a restore point",
			o.Target, a.r.Res)
	case set && a.continuous.Load() == nil:
		a.follow(t) // Round cannot start it during the backup
	}
	return a.backUp(ctx, o, access, progress)
}

const fullAdvice = "add space, or delete old recovery points with marsadm archive prune TARGET SPAN --force"

func errEncrypted(target string) error {
	return fmt.Errorf("%s is encrypted: give --key FILE, or --no-encryption to go on without it", target)
}

// open returns a writer that has listed its target. A target that this node has written before has to exist, and each
// one keeps its encryption, unless the request says otherwise.
func (a *Archiver) open(ctx context.Context, s settings, access archive.Access, o job.ArchiveOrder, progress func(string)) (*writer, error) {
	t, known := a.file.find(func(t target) bool { return t.Target == s.Target })
	keyOmitted := access.Key == "" && !o.Plain
	if known && keyOmitted && t.Key != (archive.Key{}).Fingerprint() {
		return nil, errEncrypted(s.Target)
	}
	if s.Dir == "" {
		added := lists.Filter(s.Identities, func(id string) bool { return !slices.Contains(t.Identities, id) })
		s.Dir = t.Dir
		s.Former = t.Former
		s.Identities = slices.Concat(t.Identities, added)
	}
	exists := s.Dir != "" || s.Name != ""
	if !exists {
		s.Identities, exists = a.knownByOthers(s.Target)
	}
	t.settings = s
	w, err := a.newWriter(t, access)
	if err != nil {
		return nil, err
	}
	if o.Action == job.ArchiveBackUp { // a follower repeats its steps itself
		w.store = store.Retrying(w.store, store.RetryLimit, progress)
	}
	if o.Create || !exists {
		if err = w.store.Create(ctx); err == nil {
			err = w.bind(ctx, nil)
		}
	}
	if err == nil {
		var listed *archive.Archive
		listed, err = w.list(ctx)
		if err == nil && !known && keyOmitted && len(listed.OtherKeys) > 0 {
			err = errEncrypted(s.Target)
		}
	}
	if errors.Is(err, store.ErrNoArchive) && o.Action != "" {
		a.showProblem(s.Target, policy.TargetAway)
		err = job.NeedsForce.Errorf("%w; --create writes there anyway", err)
	}
	if err != nil {
		w.store.Close()
		return nil, err
	}
	return w, nil
}

// set begins or changes the continuous archive. After an error the former one goes on. orders is held.
func (a *Archiver) set(ctx context.Context, s settings, access archive.Access, o job.ArchiveOrder) error {
	a.unfollow()
	w, err := a.open(ctx, s, access, o, nil)
	if err != nil {
		return err
	}
	defer w.store.Close()
	if err := w.storeFacts(ctx, true); err != nil { // it proves the right to write, and the lock
		return err
	}
	w.Secret = access != (archive.Access{})
	if w.Secret {
		text, _ := json.Marshal(accessFile{archive.OrderFile{Access: access}, w.Target, w.Chain}) // it has only texts
		if err := vfs.WriteFile(a.r.FS, a.accessPath(), text, true); err != nil {
			return err
		}
	}
	if o.Full { // the target can have damage that only reading finds
		w.Day = image{}
		w.Step = image{}
		w.Pending = image{}
		w.Cursor = cursor{}
	}
	w.Pruned = cmp.Or(w.Pruned, a.cfg.Now())
	w.Locked = time.Time{}
	w.Gap = ""
	w.Withdrawal = ""
	if err := a.saveTargets(func(t target) bool { return t.Target == s.Target || t.Policy.Keep > 0 }, w.target); err != nil {
		return err
	}
	a.follow(w.target)
	if !w.Secret {
		_ = a.r.Remove(a.accessPath()) // that of a former target, if any
	}
	return nil
}

// switchOff forgets a target, or with "" all of them. Their objects stay. orders is held.
func (a *Archiver) switchOff(name string) (err error) {
	chosen := func(t target) bool { return name == "" || t.Target == name }
	if t, set := a.file.continuous(); set && chosen(t) {
		f := a.continuous.Load()
		a.unfollow()
		if f != nil {
			a.report(f.storeEnd())
		}
		if t.Secret {
			err = a.r.Remove(a.accessPath())
		}
	}
	if err := a.saveTargets(chosen); err != nil {
		return err
	}
	if err != nil {
		return err
	}
	if name == "" || a.link().Get(a.r.Tree).Target == name {
		a.publish(a.link(), schema.ArchiveState{})
	}
	if name == "" || policy.BackupIn(a.r.Tree, a.r.Res, a.r.Node, name).Target != "" { // the file may have been lost
		a.publishBackups()
	}
	return nil
}

// catchUp waits until this member has replayed all writes up to now, for as long as patient returns true. It returns why
// the member can lack some.
func (a *Archiver) catchUp(ctx context.Context, progress func(string), patient func() bool) (stale string, err error) {
	goal, err := a.cfg.PITR.AskPrimary(ctx, "")
	if err != nil {
		return "no primary has given its position", context.Cause(ctx)
	}
	for {
		// The number of a log does not tell its branch.
		if eng := a.r.Engine(); eng != nil && eng.Status().IngestEnd.Reached(goal) &&
			history.BranchOf(a.r.Links(), a.r.Res, eng.Status().IngestEnd.Log)(goal.Log) >= goal.Offset {
			return "", nil
		}
		lags := a.r.Node + " has not replayed all writes of the primary"
		progress(lags)
		if !patient() || wait.Sleep(ctx, a.cfg.Poll/10) != nil {
			return lags, context.Cause(ctx)
		}
	}
}

// await waits until the continuous archive has all writes up to now.
func (a *Archiver) await(ctx context.Context, awaitReplay bool, progress func(string)) (result job.ArchiveResult, err error) {
	d := &demand{until: a.cfg.Now()}
	result.Stale, err = a.catchUp(ctx, progress, func() bool { return awaitReplay })
	if result.Stale != "" {
		d.until = time.Time{}
	}
	if err == nil {
		_, err = a.cfg.PITR.Position(ctx) // the timeline has the writes now
	}
	if err != nil {
		return result, err
	}
	tip, err := a.awaitDemand(ctx, d, progress)
	if err == nil {
		result.At, result.Time = tip.At.String(), tip.Time
	}
	return result, err
}

// awaitDemand passes a demand to the follower, and returns the newest stored state when the follower has fulfilled it.
func (a *Archiver) awaitDemand(ctx context.Context, d *demand, progress func(string)) (tip state, err error) {
	d.number = a.demands.Add(1)
	for ; err == nil; err = wait.Sleep(ctx, a.cfg.Poll/10) {
		if _, set := a.file.continuous(); !set {
			return tip, fmt.Errorf("%s has no archive of %s", a.r.Node, a.r.Res)
		}
		f := a.continuous.Load()
		if f == nil {
			continue
		}
		if last := f.demand.Load(); (last == nil || last.number < d.number) && f.demand.CompareAndSwap(last, d) {
			wait.TrySend(f.wake)
		}
		p := f.progress.Load()
		progress(p.text)
		if p.served != nil && p.served.number >= d.number {
			return p.tip, nil
		}
	}
	return tip, err
}

// lagPolls is how long a backup waits for replay, in multiples of Config.Poll.
const lagPolls = 10

// backUp stores an image of the present. It completes an interrupted one first. orders is held.
func (a *Archiver) backUp(ctx context.Context, o job.ArchiveOrder, access archive.Access, progress func(string)) (result job.ArchiveResult, err error) {
	n, _ := a.named().Read(o.Name) // an address has no file
	w, err := a.open(ctx, settings{Target: o.Target, Name: o.Name, Identities: n.Identities}, access, o, progress)
	if err != nil {
		return result, err
	}
	defer w.store.Close()
	defer a.dropAnchors(w.anchorName(""))
	if shown := w.Backup; w.judgeBackup() != shown {
		a.report(w.save())
	}
	finish := func() (err error) {
		for w.Pending.ID != "" && err == nil {
			progress(w.describe())
			err = w.storePart(ctx)
			if snapshots.DiskPauses(a.r.Engine(), err) {
				progress(err.Error())
				err = wait.Sleep(ctx, a.cfg.Poll)
			}
		}
		return err
	}
	if w.parts.End() > 0 && !o.Full {
		err := finish()
		if w.Pending.ID != "" {
			return result, err
		}
	}
	asked, began := a.cfg.Now(), time.Now()
	patient := func() bool { return time.Since(began) < lagPolls*a.cfg.Poll }
	if result.Stale, err = a.catchUp(ctx, progress, patient); err != nil {
		return result, err
	}
	if err := w.storeFacts(ctx, false); err != nil {
		return result, err
	}
	next, err := w.anchorPresent(ctx)
	for snapshots.DiskPauses(a.r.Engine(), err) && wait.Sleep(ctx, a.cfg.Poll) == nil {
		progress(err.Error())
		next, err = w.anchorPresent(ctx)
	}
	if err != nil {
		return result, err
	}
	if result.Stale == "" {
		next.Time = timeline.Later(next.Time, asked.Truncate(time.Microsecond))
	}
	if o.Full {
		w.Day, w.Step = image{}, image{}
	}
	result.Full, err = w.begin(image{state: next, Kind: archive.Backup, Gap: windowHoleBackup})
	if err != nil {
		return result, err
	}
	if err := finish(); err != nil {
		return result, err
	}
	result.At = next.At.String()
	result.Time = next.Time
	result.Bytes = w.uploaded
	result.LostBytes = w.Step.Lost.Bytes()
	if o.Full {
		result.Full = "the command asks for it"
	}
	s := schema.ArchiveState{
		Target:     o.Target,
		Oldest:     stampOf(w.Oldest),
		From:       stampOf(next.Time),
		To:         stampOf(next.Time),
		At:         result.At,
		Comparable: true,
		MaxAge:     w.Backup.MaxAge,
		LostBytes:  result.LostBytes,
	}
	if o.MaxAge != nil {
		s.MaxAge = int64(*o.MaxAge / time.Second)
	}
	w.Backup.ArchiveState = s
	return result, w.save()
}

// anchorPresent takes an anchor of the present content.
func (w *writer) anchorPresent(ctx context.Context) (s state, err error) {
	s.ID = w.newID()
	for {
		eng, err := w.cfg.PITR.ConsistentEngine()
		if err != nil {
			return s, err
		}
		snap, err := eng.TakeSnapshot(ctx, snapshot.Spec{Name: w.anchorName(s.ID)})
		if errors.Is(err, device.ErrState) && wait.Sleep(ctx, w.cfg.Poll/10) == nil {
			continue
		}
		if err != nil {
			return s, err
		}
		if snapshot.InsideRewind(snap) {
			return s, job.Busy.Errorf("a rollback of %s is unfinished", w.r.Res)
		}
		info := snap.Info()
		s.At = info.At
		s.Time = w.timeOf(info.At, info.Time)
		s.Layout = eng.Layout().Cut(info.Size)
		_, err = w.cfg.PITR.ConsistentEngine() // the device may have grown by a part that is not copied yet
		if err != nil {
			return s, err
		}
		return s, w.checkSource(s)
	}
}
