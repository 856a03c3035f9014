package archiveops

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

	"mars/cluster/internal/admin/control"
	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/admin/rules"
	"mars/cluster/internal/admission/admissionops"
	"mars/cluster/internal/archive"
	"mars/cluster/internal/archive/archivestatus"
	"mars/cluster/internal/archive/store"
	"mars/cluster/internal/past/pastops"
	"mars/cluster/internal/past/pastrules"
	"mars/cluster/internal/state/buildtag"
	"mars/cluster/internal/state/setting"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/timeline"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// checkHost refuses unless marsd of the session's host is here, and can write archives.
func checkHost(ctx context.Context, s *control.Session) error {
	if s.Host != s.Node {
		return refusal.New("run it on "+s.Host, "only %s itself can order its archives", s.Host)
	}
	if err := s.NeedDaemon(ctx); err != nil || buildtag.Supports(s.Tree, s.Node, schema.Archiving) {
		return err
	}
	return refusal.New("install the present release, then: systemctl reload marsd", "marsd on %s is of a release without archives", s.Node)
}

// ask lets marsd carry out an order. Secrets and findings reach it through a file beside the cluster secret.
func ask(ctx context.Context, s *control.Session, what string, o archive.Order, access archive.Access, findings ...string) (result archive.Stored, err error) {
	if s.DryRun {
		s.PlanStep("would ask marsd, and wait until %s", what)
		return result, nil
	}
	if o.Force = s.Force; access != (archive.Access{}) || findings != nil {
		secret, _ := admissionops.SecretSource(s)
		if o.AccessFile, err = filepath.Abs(filepath.Join(filepath.Dir(cmp.Or(secret, control.DefaultSecret)), archive.OrderFilePrefix+rand.Text())); err != nil {
			return result, err
		}
		text, _ := json.Marshal(archive.OrderFile{Access: access, Findings: findings}) // it has only texts
		if err := vfs.WriteFile(s.Env.FS, o.AccessFile, text, false); err != nil {
			return result, fmt.Errorf("pass the key and the credentials to marsd: %w", err)
		}
		defer s.Env.FS.Remove(o.AccessFile)
	}
	return control.RunJob(ctx, s, what, archive.Job, o, nil)
}

// forWriting returns the name of the target, and the secrets that marsd gets.
func (t Target) forWriting(ctx context.Context, s *control.Session) (string, archive.Access, error) {
	name, credentials, key, err := t.resolve(s)
	switch below, _ := filepath.Rel(s.Tree.Root(), name); {
	case err != nil:
	case store.IsS3(name) && t.KeyFile == "" && !t.NoEncryption:
		err = &refusal.UsageError{Reason: "a bucket needs --key FILE, or --no-encryption", Hint: "marsadm archive key DIR makes a key"}
	case filepath.IsLocal(below):
		err = refusal.New("name a directory on another file system", "%s is inside the tree", name)
	case !t.Create && !s.Force && belowMissingMount(ctx, s, name):
		err = refusal.New("mount it; --create writes there anyway", "%s is in /etc/fstab, and not mounted", mountOf(s, name).dir)
	default:
		err = checkHost(ctx, s)
	}
	return name, archive.Access{Credentials: credentials, Key: key.WriterText()}, err
}

func timeText(s *control.Session, t time.Time) string {
	return timeline.ExactText(t.In(s.Env.Now().Location()))
}

// Backup stores the present content of the resource. Unless maxAge is nil, it replaces the age at which a backup is overdue.
func Backup(ctx context.Context, s *control.Session, t Target, maxAge *time.Duration) error {
	name, access, err := t.forWriting(ctx, s)
	if err := cmp.Or(err, pastrules.CheckPosition(s.Tree, s.Res, s.Host)); err != nil {
		return err
	}
	order := archive.Order{Action: archive.BackUp, Target: name, Plain: t.NoEncryption, Choices: t.Choices, MaxAge: maxAge}
	stored, err := ask(ctx, s, name+" has the backup", order, access)
	if err != nil {
		return err
	}
	s.Summarize("store a backup of %s in %s", s.Res, name)
	if stored.Stale != "" {
		s.Warn("the backup has the position of %s, and can lack later writes: %s", s.Node, stored.Stale)
	}
	s.Reached(stored.At)
	s.Done("%s has %s at %s, %s", name, s.Res, stored.At, timeText(s, stored.Time))
	if stored.Full != "" {
		s.Done("stored %s as a full backup, because %s", status.SizeText(stored.Bytes), stored.Full)
	} else {
		s.Done("stored %s of changes", status.SizeText(stored.Bytes))
	}
	if t.Full && stored.Full == "" && !s.DryRun {
		return refusal.New("systemctl reload marsd, or give --force", "marsd on %s is of a release without --full", s.Node)
	}
	return nil
}

// DefaultInterval is the time between two uploads of new writes.
const DefaultInterval = 10 * time.Second

// queueRetention is the retention of a member that had none. It is the longest outage of a store without a gap.
const queueRetention = time.Hour

// Set begins or changes the continuous archive of this member.
func Set(ctx context.Context, s *control.Session, t Target, p archive.Policy, interval time.Duration) error {
	switch {
	case p.Keep < time.Hour || p.Keep > schema.MaxKeep:
		return refusal.Usage("an archive keeps from one hour to ten years, as in 7d; %s is outside of that", input.FormatSpan(p.Keep))
	case p.Daily < 0 || p.Daily > schema.MaxDaily:
		return refusal.Usage("--daily takes 0 to %d days", schema.MaxDaily)
	case p.Lock != 0 && (p.Lock < time.Hour || p.Lock > schema.MaxKeep):
		return refusal.Usage("--lock takes from one hour to ten years, as in 30d")
	case interval < time.Second || interval > queueRetention/4:
		return refusal.Usage("--interval takes from 1s to 15m")
	case p.Keep/interval > store.MaxObjects/2:
		return refusal.Usage("that can be more than %d objects: give a longer --interval, or use --daily", store.MaxObjects/2)
	}
	name, access, err := t.forWriting(ctx, s)
	if err != nil {
		return err
	}
	was := schema.Archived.Of(s.Res, s.Node).Get(s.Tree)
	switch shorter := p.Keep < time.Duration(was.Keep)*time.Second || p.Daily < was.Daily; {
	case p.Lock > 0 && !store.IsS3(name):
		return refusal.Usage("--lock needs a bucket with object lock; a directory has no such protection")
	case was.Target == name && shorter && !s.Force && !t.Shorten:
		return refusal.WouldLoseData.New("--shorten sets it anyway; a --daily that is left out is reset", "this deletes moments that the archive keeps now")
	case was.Target == name && shorter:
		s.WarnOfLoss("this deletes moments of %s in %s, which so far keeps %s", s.Res, name,
			archivestatus.PolicyText(time.Duration(was.Keep)*time.Second, was.Daily))
	}
	seconds := func(d time.Duration) int64 { return int64(d / time.Second) }
	if was.Target != name || was.Keep != seconds(p.Keep) || was.Daily != p.Daily || was.Lock != seconds(p.Lock) || was.Interval != seconds(interval) {
		s.Summarize("let %s archive %s in %s: %s", s.Node, s.Res, name, policyText(p))
	}
	needsPast := setting.Retention.InForce(s.Tree, s.Res, s.Node).Keep == 0
	if needsPast {
		s.Summarize("set retention of %s on %s to %s, which the archive needs", s.Res, s.Node, input.FormatSpan(queueRetention))
		if err := pastops.SetRetention(ctx, s, schema.RetentionPolicy{Keep: queueRetention}); err != nil {
			return err
		}
	}
	order := archive.Order{Action: archive.Set, Target: name, Policy: p, Interval: interval, Plain: t.NoEncryption, Choices: t.Choices}
	_, err = ask(ctx, s, "marsd writes to "+name, order, access)
	if _, refused := errors.AsType[*refusal.Error](err); refused && needsPast {
		undo := s.Undoing()
		undo.Force = true
		return cmp.Or(err, pastops.SetRetention(ctx, undo, schema.RetentionPolicy{}))
	} else if err == nil {
		if was.Keep > 0 && was.Target != name {
			s.Warn("%s gets no further writes, and nothing expires there any more", was.Target)
		}
		if m := mountOf(s, name); m.leavesEarly {
			s.Warn("a shutdown unmounts %s before the archive has the last writes: give it the option %s in /etc/fstab", m.dir, beforeDaemon)
		}
		s.Done("%s archives %s in %s: %s", s.Node, s.Res, name, policyText(p))
	}
	return err
}

func policyText(p archive.Policy) string {
	text := archivestatus.PolicyText(p.Keep, p.Daily)
	if p.Lock > 0 {
		text += fmt.Sprintf("; each upload is locked for %s, which nobody can undo", input.FormatSpan(p.Lock))
	}
	return text
}

// Off lets this member forget a target; with "" all of them.
func Off(ctx context.Context, s *control.Session, target string) (err error) {
	if target != "" {
		if target, err = store.ParseTarget(target); err != nil {
			return refusal.Usage("%v", err)
		}
	}
	if err := checkHost(ctx, s); err != nil {
		return err
	}
	if slices.ContainsFunc(s.Status().Archives(s.Node), func(a status.ArchiveReport) bool { return target == "" || a.Target == target }) {
		s.Summarize("stop writing %s from %s to %s; the stored moments stay", s.Res, s.Node, cmp.Or(target, "any target"))
	}
	stored, err := ask(ctx, s, "marsd has ended the archive", archive.Order{Action: archive.Off, Target: target}, archive.Access{})
	if err != nil {
		return err
	} else if stored.Stale != "" {
		s.Warn("the archive can lack the last writes; its state was: %s", stored.Stale)
	}
	s.Done("%s does not write %s to %s any more; the stored moments stay", s.Node, s.Res, cmp.Or(target, "any target"))
	if others := archivers(s); len(others) > 0 {
		s.Done("an archive goes on on %s", rules.Words(others))
	}
	return nil
}

func archivers(s *control.Session) []string {
	return slices.DeleteFunc(symlinktree.Members(s.Tree, s.Res), func(m string) bool { return schema.Archived.Of(s.Res, m).Get(s.Tree).Keep == 0 })
}

// Wait waits until the continuous archive of this member has all writes up to now.
func Wait(ctx context.Context, s *control.Session) error {
	if hosts := archivers(s); len(hosts) == 0 {
		return refusal.NotFound.New(fmt.Sprintf("marsadm set-archive %s TARGET 7d", s.Res), "no member archives %s", s.Res)
	} else if !slices.Contains(hosts, s.Node) {
		return refusal.NotFound.New("run it on "+rules.Words(hosts), "%s does not archive %s", s.Node, s.Res)
	}
	if err := checkHost(ctx, s); err != nil {
		return err
	}
	stored, err := ask(ctx, s, "the archive has all writes", archive.Order{Action: archive.Wait}, archive.Access{})
	if err != nil {
		return err
	}
	s.Reached(stored.At)
	s.Done("the archive has %s up to %s, %s", s.Res, stored.At, timeText(s, stored.Time))
	if stored.Stale != "" && (s.Status().Designated() != "" || !schema.Archived.Of(s.Res, s.Node).Get(s.Tree).Current) {
		return refusal.New(fmt.Sprintf("marsadm why %s", s.Res), "the archive has all writes of %s, but can lack later ones: %s", s.Node, stored.Stale)
	}
	return nil
}

// CheckHandOver refuses to move the replica of another node that writes an archive. Only that node can pass its
// credentials on.
func CheckHandOver(s *control.Session, from string) error {
	if a := schema.Archived.Of(s.Res, from).Get(s.Tree); a.Keep > 0 && from != s.Node && !s.Force && !continued(s, from) {
		return refusal.New("run the command on "+from+"; --force ends the archive", "only %s itself can hand over its archive in %s", from, a.Target)
	}
	return nil
}

// continued reports whether another member writes to the target of a member, and has a moment there.
func continued(s *control.Session, from string) bool {
	old := schema.Archived.Of(s.Res, from).Get(s.Tree)
	return slices.ContainsFunc(archivers(s), func(m string) bool {
		next := schema.Archived.Of(s.Res, m).Get(s.Tree)
		return m != from && next.Target == old.Target && next.From != 0
	})
}

// HandOver lets the new replica of a move continue the archive of the old one, and waits until their moments overlap.
func HandOver(ctx context.Context, s *control.Session, from, to string) error {
	old, next := schema.Archived.Of(s.Res, from).Get(s.Tree), schema.Archived.Of(s.Res, to)
	if old.Keep == 0 || from != s.Node || s.Force {
		return CheckHandOver(s, from)
	}
	refuse := func(cause string) error {
		return refusal.New("remove the cause, and repeat the command; --force ends the archive", "%s cannot continue the archive: %s", to, cause)
	}
	if !buildtag.Supports(s.Tree, to, schema.Archiving) {
		return refuse("it runs a release without archives")
	}
	if _, err := ask(ctx, s, "marsd offers the archive", archive.Order{Action: archive.HandOver, Successor: to}, archive.Access{}); err != nil {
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
		case s.Env.Clock().Sub(failing) > handOverPatience:
			err = refuse(state.Problem)
		}
		return state.From != 0 && err == nil, cmp.Or(state.Problem, "it uploads"), err
	})
	if err == nil && pastrules.CheckPosition(s.Tree, s.Res, from) == nil {
		_, err = ask(ctx, s, "the archive has all writes of "+from, archive.Order{Action: archive.Drain}, archive.Access{})
	}
	if err == nil {
		s.Inform("%s continues the archive in %s", to, old.Target)
	}
	return err
}

// handOverPatience is how long the new replica may report a problem. Its next attempt follows within that time.
const handOverPatience = 5 * time.Second
