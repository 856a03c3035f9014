package ops

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/history"
	"mars/cluster/model/loss"
	"mars/cluster/model/member"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/model/verifystate"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
	"mars/logfile"
	"mars/symlinktree"
)

// lossOn returns what is lost if some kinds of data are destroyed on hosts.
func lossOn(s *control.Session, kinds loss.Kind, hosts ...string) loss.Account {
	return loss.Of(s.Tree.Snapshot(), s.Res, loss.Step{Hosts: hosts, Destroys: kinds}, s.Env.Now())
}

// deletionLoss returns what the deletion of the resource loses. Protected replicas and disks outside of pools stay.
func deletionLoss(s *control.Session) loss.Account {
	hosts := slices.DeleteFunc(symlinktree.Members(s.Tree, s.Res), func(m string) bool { return schema.Protected.Of(s.Res, m).Get(s.Tree) })
	pooled := slices.DeleteFunc(slices.Clone(hosts), func(m string) bool { return !pool.IsMember(s.Tree, s.Res, m) })
	return append(lossOn(s, loss.Content, pooled...), lossOn(s, loss.Snapshots|loss.RecoveryWindow, hosts...)...)
}

// lossSentences returns a sentence for each item of a loss.
func lossSentences(s *control.Session, lost loss.Account) []string {
	return lists.Map(lost, func(item loss.Item) string { return fmt.Sprintf("%s loses %s", s.Res, item.Text) })
}

// warnLoss states a loss that the command is meant to cause, or that was accepted.
func warnLoss(s *control.Session, lost loss.Account) {
	for _, sentence := range lossSentences(s, lost) {
		s.WarnOfLoss("%s", sentence)
	}
}

// RefuseLoss returns the refusal of a loss; nil if nothing is lost, or with Force. obstacle is why snapshots and the
// recovery window cannot move.
func RefuseLoss(s *control.Session, lost loss.Account, obstacle error) error {
	if len(lost) == 0 || s.Force {
		return nil
	}
	for _, sentence := range lossSentences(s, lost) {
		s.Observer.Notify(s, control.AvoidedLoss, sentence)
	}
	if lost.Has(loss.Blocks) {
		return refusal.WouldLoseData.New(fmt.Sprintf("marsadm verify --repair %s; --force accepts the loss", s.Res), "it would lose %v", lost)
	}
	return refusal.WouldLoseData.New("remove the cause, and repeat the command; --force accepts the loss",
		"it would lose %v. The transfer to the new replica is not possible: %v", lost, obstacle)
}

// onlyHere lists the reasons for which the replica of a host can have writes that no other member has.
type onlyHere struct {
	logged       rules.Loss
	unlogged     bool
	createdTwice bool // the host has created the resource from its own disk
}

func findOnlyHere(s *control.Session) (x onlyHere) {
	t := s.Tree.Snapshot()
	x.logged = rules.LogsOnlyAt(t, s.Res, s.Host)
	if rules.OnlyUnpublished(s.Status(), x.logged, s.Host) {
		x.logged = rules.Loss{}
	}
	x.unlogged = rules.UnloggedOnlyAt(t, s.Res, s.Host)
	split := status.DetectSplit(t, string(s.Res))
	x.createdTwice = split.CreatedTwice && (split.Host1 == s.Host || split.Host2 == s.Host)
	return x
}

// hasWritesOnlyHere reports whether the replica of this host can have writes that no other member has.
func hasWritesOnlyHere(s *control.Session) bool {
	x := findOnlyHere(s)
	isLastMember := rules.OthersOf(s.Tree, s.Res, s.Host) == ""
	return x.logged.Bytes > 0 || x.unlogged || x.createdTwice || isLastMember
}

// lossOnlyHere describes the writes that the resource loses with the replica of this host, because no other member has
// them. disk is the disk that keeps its content, empty if it is overwritten.
func lossOnlyHere(s *control.Session, disk string) (sentences []string) {
	add := func(format string, args ...any) { sentences = append(sentences, fmt.Sprintf(format, args...)) }
	found := findOnlyHere(s)
	l := found.logged
	if found.unlogged {
		add("%s may have unlogged writes of unknown size that no other member has: the resource goes on without them", s.Host)
	}
	staysOnDisk := disk != "" && s.Status().Amounts(s.Host).ReplayRest() == 0
	switch others := rules.OthersOf(s.Tree, s.Res, s.Host); {
	case found.createdTwice:
		add("%s has created %s from its own disk: no other member has a copy of its %s",
			s.Host, s.Res, wording.HumanNumber(float64(rules.DataSize(s.Tree, s.Res))))
	case l.Bytes > 0 && !staysOnDisk:
		add("%s that only %s has will be lost: %s", l, s.Host, strings.Join(l.Logs, " "))
	case others == "": // the resource does not go on without them
	case l.Bytes > 0:
		add("no other member has %s that %s has: %s. They stay on its disk %s", l, s.Host, strings.Join(l.Logs, " "), disk)
	case !found.unlogged:
		s.Detail("nothing is lost: all that is known of the log of %s is at %s, too", s.Host, others)
	}
	return sentences
}

// warnForced warns of the writes that a forced handover discards, and tells how old that knowledge is.
func warnForced(s *control.Session, old string) {
	c := s.Status()
	warnLack(s, diskstate.Lacks(c.Tree, s.Res, s.Host),
		slices.DeleteFunc(status.Members(c.Tree, c.Res), func(m string) bool { return !c.Silent(m) }))
	if old == "" || old == s.Host {
		return
	}
	age := ""
	if last, ok := schema.Time.Of(old).Lookup(s.Tree); ok {
		age = fmt.Sprintf(". Last contact with %s: %s ago", old, max(0, s.Age(last)).Round(time.Second))
	}
	h := history.Read(c.Tree, s.Res)
	unlogged := h.HasUnlogged(old, s.Host)
	if unlogged {
		s.WarnOfLoss("%s may have unlogged writes of unknown size that %s lacks: the device goes on without them%s", old, s.Host, age)
	}
	lost, seconds := c.Unfetched(s.Host)
	if rel := h.Relate(s.Host, old); rel.Kind == history.Diverged && rel.ExtraB > lost {
		lost, seconds = rel.ExtraB, 0 // the other branch is never replayed here, even if it was fetched
	}
	// the loss against old follows below
	silent := slices.DeleteFunc(status.Members(c.Tree, c.Res), func(m string) bool { return m != old && !c.Silent(m) })
	if x := rules.ReachOf(c.Tree, s.Res, s.Host, silent); x.Fetch > 0 {
		s.Warn("%s has %s that %s lacks, and will need marsadm invalidate; marsadm failover %s would fetch them first",
			strings.Join(x.Sources, " or "), wording.SizeText(x.Fetch), s.Host, s.Res)
	} else if x.Fuller != "" {
		s.Warn("%s has writes that %s lacks, and will need marsadm invalidate", x.Fuller, s.Host)
	}
	if lost > 0 {
		s.WarnOfLoss("%s lacks %s that were written on %s: the device goes on without them%s",
			s.Host, rules.Loss{Bytes: lost, Seconds: seconds}, old, age)
	} else if !unlogged {
		s.Warn("%s has everything that %s is known to have written; the device goes on without later writes of %s%s", s.Host, old, old, age)
	}
}

// warnLack warns of the volumes that leave the resource when this host is promoted, and names the members that have
// them.
func warnLack(s *control.Session, lacks []volume.Volume, silent []string) {
	if len(lacks) == 0 {
		return
	}
	s.WarnOfLoss("%s", rules.LackText(s.Res, s.Host, lacks))
	if better := rules.WithAllVolumes(s.Tree, s.Res, silent...); len(better) > 0 {
		s.Warn("%s has all volumes, and is the better choice as primary of %s", strings.Join(better, " or "), s.Res)
	}
}

// warnPurge warns of the logs that a purge deletes.
func warnPurge(s *control.Session, batch []change.Op, logs []logfile.Info) {
	l := rules.Loss{Seconds: -1}
	size := make(map[string]logfile.Info)
	for _, i := range logs {
		size[schema.Log.For(s.Res, i.Name).Path] = i
	}
	var oldest, newest time.Time
	for _, o := range batch {
		i, ok := size[o.Path]
		if !ok {
			continue
		}
		l.Bytes += i.Size
		l.Logs = append(l.Logs, i.Name.String())
		if oldest.IsZero() || i.ModTime.Before(oldest) {
			oldest = i.ModTime
		}
		if i.ModTime.After(newest) {
			newest = i.ModTime
		}
	}
	if l.Bytes == 0 {
		return
	}
	ago := func(t time.Time) time.Duration { return s.Env.Now().Sub(t).Round(time.Second) }
	when := fmt.Sprintf("%s ago", ago(newest))
	if ago(oldest) != ago(newest) {
		when = fmt.Sprintf("between %s and %s ago", ago(oldest), ago(newest))
	}
	s.WarnOfLoss("deleting %s that belong to no member's history, last written %s: %s", l, when, strings.Join(l.Logs, " "))
}

// warnDefect warns if a scrub has found the copy of a host wrong. effect tells what the command makes of that.
func warnDefect(s *control.Session, host, effect string) {
	d := member.Read(s.Tree, s.Res, host).Verdict().Defect
	if d.Kind != "" && d.Kind != schema.DefectTie {
		s.Warn("a scrub has found %s of the copy of %s on %s wrong or unreadable: %s. "+
			"marsadm verify --repair %s corrects the copy", wording.SizeText(d.Bytes), s.Res, host, effect, s.Res)
	}
}

// warnServesDefect warns if a scrub has found wrong data on a host that becomes primary.
func warnServesDefect(s *control.Session) { warnDefect(s, s.Host, "applications will read that part") }

// warnCopiesDefect warns if a scrub has found wrong data on the source of a full resync.
func warnCopiesDefect(s *control.Session) {
	warnDefect(s, schema.Primary.Of(s.Res).Get(s.Tree), "a full resync copies wrong content")
}

// warnChangedSource follows a clone or a backup. It warns if the copy of this node has changed without a write.
func warnChangedSource(s *control.Session) {
	_, _ = s.Tree.Rescan(schema.StatusDir.Of(s.Res, s.Node).Path) // after an error, only marsadm status tells it
	if change := verifystate.Changed(s.Tree, s.Res, s.Node); change.Kind != "" {
		s.Warn("%s of %s have changed on %s without a write. marsadm why %[2]s tells how to correct or accept the change",
			wording.SizeText(change.Bytes), s.Res, s.Node)
	}
}

// mayLackWrites reports whether this node can lack writes although no primary has given its position. Without a
// designated primary, nothing is written, and the links tell what it lacks.
func mayLackWrites(s *control.Session) bool {
	c := s.Status()
	return c.Designated() != "" || c.Amounts(s.Node).WorkRest() > 0
}

// delayMargin is the lag, in seconds, that replay may add to its delay.
const delayMargin = 60

// lagsAsIntended reports whether only its replay delay keeps the copy of this node behind.
func lagsAsIntended(s *control.Session) bool {
	c := s.Status()
	delay := schema.ReplayDelay.Of(s.Res, s.Node).Get(s.Tree)
	lag := c.Report(s.Node).Replay.Lag
	return delay > 0 && !c.Silent(c.Designated()) && lag != nil && *lag <= float64(delay)+delayMargin
}
