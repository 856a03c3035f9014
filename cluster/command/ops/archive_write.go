package ops

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/job"
	"mars/cluster/model/policy"
	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/storage/archive"
	"mars/internal/storage/archive/store"
	"mars/internal/storage/timeline"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// checkHost refuses unless marsd of the session's host runs here.
func checkHost(ctx context.Context, s *control.Session) error {
	if s.Host != s.Node {
		return refusal.New("run it on "+s.Host, "only %s itself can manage its archives", s.Host)
	}
	return s.NeedDaemon(ctx)
}

// askArchiver lets marsd carry out a request. Secrets and findings reach it through a file beside the cluster secret.
func askArchiver(ctx context.Context, s *control.Session, what string, o job.ArchiveOrder, access archive.Access, findings ...string) (result job.ArchiveResult, err error) {
	if s.DryRun {
		s.PlanStep("would ask marsd, and wait until %s", what)
		return result, nil
	}
	o.Force = s.Force
	if access != (archive.Access{}) || findings != nil {
		if o.AccessFile, err = filepath.Abs(filepath.Join(targetsOf(s).Dir, archive.OrderFilePrefix+rand.Text())); err != nil {
			return result, err
		}
		text, _ := json.Marshal(archive.OrderFile{Access: access, Findings: findings}) // it has only texts
		if err := vfs.WriteFile(s.Env.FS, o.AccessFile, text, false); err != nil {
			return result, fmt.Errorf("pass the key and the credentials to marsd: %w", err)
		}
		defer s.Env.FS.Remove(o.AccessFile)
	}
	return control.RunJob(ctx, s, what, job.ArchiveJob, o, nil)
}

// Writable returns the address and the secrets of a backup target, and refuses a place that is unfit for an archive.
func (t ArchiveTarget) Writable(ctx context.Context, s *control.Session) (archive.Named, error) {
	n, err := t.Named(s)
	name := n.Address
	switch below, _ := filepath.Rel(s.Tree.Root(), name); {
	case err != nil:
	case filepath.IsLocal(below):
		err = refusal.New("name a directory on another file system", "%s is inside the tree", name)
	case !t.Create && !s.Force && belowMissingMount(ctx, s, name):
		err = refusal.New("mount it; --create writes there anyway", "%s is in /etc/fstab, and not mounted", mountOf(s, name).dir)
	}
	return n, err
}

// forWriting returns a request for the backup target, and the result of Writable.
func (t ArchiveTarget) forWriting(ctx context.Context, s *control.Session, a job.ArchiveAction) (job.ArchiveOrder, archive.Named, error) {
	n, err := t.Writable(ctx, s)
	if err == nil {
		err = checkHost(ctx, s)
	}
	o := job.ArchiveOrder{Action: a, Target: n.Address, Plain: t.NoEncryption, ArchiveChoices: t.ArchiveChoices}
	if n.Revision != "" {
		o.Name = t.Name
	}
	return o, n, err
}

func timeText(s *control.Session, t time.Time) string {
	return timeline.ExactText(t.In(s.Env.Now().Location()))
}

// Backup stores the present content of the resource. Unless maxAge is nil, it replaces the age at which a backup is
// overdue.
func Backup(ctx context.Context, s *control.Session, t ArchiveTarget, maxAge *time.Duration) error {
	order, named, err := t.forWriting(ctx, s, job.ArchiveBackUp)
	if err != nil {
		return err
	}
	if err := rules.CheckDiskHasPosition(s.Tree, s.Res, s.Host); err != nil {
		return err
	}
	if err := s.RequireConsent(t.PlainTextHazard(ctx, s, named)); err != nil {
		return err
	}
	name := order.Target
	order.MaxAge = maxAge
	stored, err := askArchiver(ctx, s, name+" has the backup", order, named.Access)
	if err != nil {
		return err
	}
	s.Summarize("store a backup of %s in %s", s.Res, name)
	s.Reached(stored.At)
	s.Done("%s has %s at %s, %s", name, s.Res, stored.At, timeText(s, stored.Time))
	if stored.Full != "" {
		s.Done("stored %s as a full backup, because %s", wording.SizeText(stored.Bytes), stored.Full)
	} else {
		s.Done("stored %s of changes", wording.SizeText(stored.Bytes))
	}
	if t.Full && stored.Full == "" && !s.DryRun {
		return refusal.New("systemctl reload marsd, or give --force", "marsd on %s is of a release without --full", s.Node)
	}
	warnChangedSource(s)
	if stored.LostBytes > 0 {
		_ = reportStale(s.Consenting(), stored) // it only warns, so that the damage decides the exit code
		return refusal.Salvaged.New("marsadm why lists the lost ranges; keep the older backups, which can have them",
			"the backup lacks %s that no member can read, so its restore needs --salvage", wording.SizeText(stored.LostBytes))
	}
	return reportStale(s, stored)
}

// reportStale returns an error if a backup can lack writes from before its start, unless a replay delay intends that.
func reportStale(s *control.Session, stored job.ArchiveResult) error {
	if stored.Stale == "" {
		return nil
	}
	stale := fmt.Sprintf("the backup has the position of %s, and can lack later writes: %s", s.Node, stored.Stale)
	if lagsAsIntended(s) || !mayLackWrites(s) {
		s.Warn("%s", stale)
		return nil
	}
	return s.ReportIncomplete(whyHint(s), "%s", stale)
}

// StartArchive begins or changes the continuous archive of this member.
func StartArchive(ctx context.Context, s *control.Session, t ArchiveTarget, p schema.ArchiveRetention, interval time.Duration) error {
	if err := policy.CheckSpans(p.Keep, p.Daily, p.Lock, interval); err != nil {
		return err
	}
	order, named, err := t.forWriting(ctx, s, job.ArchiveSet)
	if err != nil {
		return err
	}
	name, was := order.Target, schema.Archived.Of(s.Res, s.Node).Get(s.Tree)
	switch shorter := p.Keep < time.Duration(was.Keep)*time.Second || p.Daily < was.Daily; {
	case p.Lock > 0 && !store.IsS3(name):
		return policy.ErrLockedDirectory
	case was.Target == name && shorter && !s.Force && !t.Shorten:
		return refusal.WouldLoseData.New("--shorten sets it anyway; a --daily that is left out is reset", "this deletes recovery points that the archive keeps now")
	case was.Target == name && shorter:
		s.WarnOfLoss("this deletes recovery points of %s in %s, which so far keeps %s", s.Res, name,
			status.ArchivePolicyText(time.Duration(was.Keep)*time.Second, was.Daily))
	}
	if err := s.RequireConsent(t.PlainTextHazard(ctx, s, named)); err != nil {
		return err
	}
	if was.Target != name || was.Keep != policy.Seconds(p.Keep) || was.Daily != p.Daily || was.Lock != policy.Seconds(p.Lock) || was.Interval != policy.Seconds(interval) {
		s.Summarize("let %s archive %s in %s: %s", s.Node, s.Res, name, policyText(p))
	}
	needsRecoveryWindow := setting.Retention.InForce(s.Tree, s.Res, s.Node).Keep == 0
	if needsRecoveryWindow {
		s.Summarize("set retention of %s on %s to %s, which the archive needs", s.Res, s.Node, input.FormatSpan(policy.Queue.Keep))
		if err := SetRetention(ctx, s, policy.Queue); err != nil {
			return err
		}
	}
	order.Policy, order.Interval = p, interval
	_, err = askArchiver(ctx, s, "marsd writes to "+name, order, named.Access)
	if _, refused := errors.AsType[*refusal.Error](err); refused && needsRecoveryWindow {
		undo := s.Undoing()
		undo.Force = true
		_ = SetRetention(ctx, undo, schema.RetentionPolicy{}) // the refusal is the error to report
		return err
	} else if err == nil {
		if was.Keep > 0 && was.Target != name {
			s.Warn("%s gets no further writes, and nothing expires there any more", was.Target)
		}
		warnEarlyUnmount(s, name)
		s.Done("%s archives %s in %s: %s", s.Node, s.Res, name, policyText(p))
		err = noteTyped(s)
	}
	return err
}

// noteTyped applies rules.PlanTypedSetting, and reads what marsd has published for a request.
func noteTyped(s *control.Session) error {
	_, err := s.Tree.Rescan(schema.StatusDir.Of(s.Res, s.Node).Path)
	if batch := rules.PlanTypedSetting(s.Tree, s.Res, s.Node, policy.Archive); err == nil && len(batch) > 0 {
		err = s.Apply(batch)
	}
	return err
}

func warnEarlyUnmount(s *control.Session, target string) {
	if m := mountOf(s, target); m.leavesEarly {
		s.Warn("a shutdown unmounts %s before the archive has the last writes: give it the option %s in /etc/fstab", m.dir, beforeDaemon)
	}
}

func policyText(p schema.ArchiveRetention) string {
	text := status.ArchivePolicyText(p.Keep, p.Daily)
	if p.Lock > 0 {
		text += fmt.Sprintf("; each upload is locked for %s, which nobody can undo", input.FormatSpan(p.Lock))
	}
	return text
}

// StopArchive makes this member stop writing to a backup target; with "" to all of them.
func StopArchive(ctx context.Context, s *control.Session, target string) (err error) {
	if target != "" {
		n, err := lookUp(s, target)
		if err != nil {
			return err
		}
		target = n.Address
	}
	own := schema.Archived.Of(s.Res, s.Node).Get(s.Tree).Target
	continuous := target == "" || target == own
	if ended := schema.EndedArchive.Of(s.Res); !continuous && target == ended.Get(s.Tree).Target {
		s.Done("no member archives %s in %s; the stored recovery points stay", s.Res, target)
		return s.Apply(rules.DeleteAll(s.Tree, ended.Path))
	} else if err := rules.CheckPolicyOff(s.Status(), policy.Archive); err != nil && continuous {
		return err
	}
	if err := checkHost(ctx, s); err != nil {
		return err
	}
	if slices.ContainsFunc(s.Status().Archives(s.Node), func(a status.ArchiveReport) bool { return target == "" || a.Target == target }) {
		s.Summarize("stop writing %s from %s to %s; the stored recovery points stay", s.Res, s.Node, cmp.Or(target, "any target"))
	}
	stored, err := askArchiver(ctx, s, "marsd has stopped the archive", job.ArchiveOrder{Action: job.ArchiveOff, Target: target}, archive.Access{})
	if err != nil {
		return err
	}
	s.Done("%s does not write %s to %s any more; the stored recovery points stay", s.Node, s.Res, cmp.Or(target, "any target"))
	if continuous {
		err = noteTyped(s)
	}
	if others := archivers(s); len(others) > 0 {
		s.Done("an archive continues on %s", rules.Words(others))
	}
	if err != nil || stored.Stale == "" {
		return err
	}
	return s.ReportIncomplete("marsadm backup stores the present content",
		"the archive is off, but can lack the last writes; its state was: %s", stored.Stale)
}

func archivers(s *control.Session) []string {
	return slices.DeleteFunc(symlinktree.Members(s.Tree, s.Res), func(m string) bool { return schema.Archived.Of(s.Res, m).Get(s.Tree).Keep == 0 })
}

// checkArchiveHandOver refuses to move the replica of another node that writes an archive outside of the desired state. Only
// that node can pass its credentials on.
func checkArchiveHandOver(s *control.Session, from string) error {
	if needsOtherWriter(s, from) && !canBeRelieved(s, from) {
		a := schema.Archived.Of(s.Res, from).Get(s.Tree)
		return refusal.New("run the command on "+from+"; --force stops the archive", "only %s itself can hand over its archive in %s", from, a.Target)
	}
	return nil
}

// needsOtherWriter reports whether a move has to save an archive that this node cannot hand over.
func needsOtherWriter(s *control.Session, from string) bool {
	archives := schema.Archived.Of(s.Res, from).Get(s.Tree).Keep > 0
	return archives && from != s.Node && !s.Force && !continued(s, from)
}

// continued reports whether another member writes to the target of a member, and has a recovery point there.
func continued(s *control.Session, from string) bool {
	old := schema.Archived.Of(s.Res, from).Get(s.Tree)
	return slices.ContainsFunc(archivers(s), func(m string) bool {
		next := schema.Archived.Of(s.Res, m).Get(s.Tree)
		return m != from && next.Target == old.Target && next.From != 0
	})
}

// handOverArchive lets the new replica of a move continue the archive of the old one, and waits until their recovery points
// overlap.
func handOverArchive(ctx context.Context, s *control.Session, from, to string) error {
	old, next := schema.Archived.Of(s.Res, from).Get(s.Tree), schema.Archived.Of(s.Res, to)
	if needsOtherWriter(s, from) && canBeRelieved(s, from) {
		return relieve(ctx, s, from, to)
	}
	if old.Keep == 0 || from != s.Node || s.Force {
		return checkArchiveHandOver(s, from)
	}
	refuse := func(cause string) error {
		return refusal.New("remove the cause, and repeat the command; --force stops the archive", "%s cannot continue the archive: %s", to, cause)
	}
	if _, err := askArchiver(ctx, s, "marsd offers the archive", job.ArchiveOrder{Action: job.ArchiveHandOver, Successor: to}, archive.Access{}); err != nil {
		return err
	}
	var failing time.Time
	err := s.AwaitChecked(ctx, to+" has stored its first image", func(t *symlinktree.Snapshot) (_ bool, _ string, err error) {
		state := next.Get(t)
		switch {
		case state.Keep > 0 && state.Target != old.Target:
			err = refuse("it has its own in " + state.Target)
		case state.Problem == "" || failing.IsZero():
			failing = s.Env.Clock()
		case s.Env.Clock().Sub(failing) > handOverTimeout:
			err = refuse(state.Problem)
		}
		return state.From != 0 && err == nil, cmp.Or(state.Problem, "it uploads"), err
	})
	if err == nil && rules.CheckDiskHasPosition(s.Tree, s.Res, from) == nil {
		_, err = askArchiver(ctx, s, "the archive has all writes of "+from, job.ArchiveOrder{Action: job.ArchiveDrain}, archive.Access{})
	}
	if err == nil {
		s.Inform("%s continues the archive in %s", to, old.Target)
	}
	return err
}

// handOverTimeout is how long the new replica may report a problem. Its next attempt follows within that time.
const handOverTimeout = 5 * time.Second
