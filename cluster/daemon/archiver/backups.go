package archiver

import (
	"mars/cluster/model/policy"
	"mars/internal/format/schema"
)

// problemFindings is a problem of a backup. Like policy.TargetAway, it is cleared when a listing shows that the backup
// is intact.
const problemFindings = "archive check has found faulty objects"

func backupsOf(targets []target) (list []policy.Backup) {
	for _, t := range targets {
		if t.Policy.Keep == 0 && t.Backup.Target != "" {
			list = append(list, t.Backup)
		}
	}
	return list
}

// publishBackups publishes the last backup in each saved target.
func (a *Archiver) publishBackups() {
	link := schema.BackedUp.Of(a.r.Res, a.r.Node)
	if text := policy.EncodeBackups(backupsOf(a.file.all())); text == "" {
		a.publish(link, schema.ArchiveState{})
	} else if a.r.Member() {
		a.r.Put(link.Path, text)
	}
}

// showProblem saves a problem of the last backup in a target, if that has one. orders is held.
func (a *Archiver) showProblem(name, problem string) {
	chosen := func(t target) bool { return t.Backup.Target == name && t.Policy.Keep == 0 }
	if t, known := a.file.find(chosen); known {
		t.Backup.Problem = problem
		a.report(a.saveTargets(chosen, t))
	}
}

// judgeBackup corrects and returns the status of the last backup. If that backup is damaged, the status has the newest
// backup that can be restored.
func (w *writer) judgeBackup() policy.Backup {
	b := &w.Backup
	if b.Target == "" || (w.Tip.ID == "" && w.Gap == "") { // there is none with this key
		return *b
	}
	b.Oldest = stampOf(w.Oldest)
	if w.Tip.ID == "" {
		b.Problem = w.Gap
	}
	if n := w.sound; n != nil && b.Problem != "" {
		b.From = 0
		b.To = 0
		b.At = ""
		if n.State != "" {
			b.From = stampOf(n.Time)
			b.To = stampOf(n.Time)
			b.At = n.At.String()
		}
		if w.Tip.ID != "" {
			b.Problem = ""
		}
	}
	return *b
}
