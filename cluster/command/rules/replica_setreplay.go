package rules

import (
	"fmt"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/model/history"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// CheckSetReplay returns the new position at the start of log n. It refuses unless replay is paused, and without force if logs would be
// skipped.
func CheckSetReplay(t symlinktree.Reader, r symlinktree.Resource, host string, n int, force bool) (symlinktree.Replay, error) {
	none := symlinktree.Replay{}
	if !schema.Disk.Of(r, host).Exists(t) {
		return none, refusal.NotFound.New(fmt.Sprintf("marsadm join-resource %s DISK", r), "%s does not store it", host)
	}
	if err := CheckNotPrimary(t, r, host, false); err != nil {
		return none, err
	}
	if schema.AllowReplay.Of(r, host).Get(t) {
		return none, refusal.New(fmt.Sprintf("marsadm pause-replay %s", r), "replay is not paused on %s", host)
	}
	now, ok := schema.Replay.Of(r, host).Lookup(t)
	if ok && n > now.Seq && !force {
		return none, refusal.WouldLoseData.New(
			"--force, if a disk that no member ever had is what you want; marsadm invalidate gives a true replica",
			"logs %d to %d would be left out: the disk of %s would be consistent no more", now.Seq, n-1, host)
	}
	if links := startLinks(t, r, host, n); len(links) > 0 {
		return symlinktree.Replay{Seq: n, Origin: links[len(links)-1].Origin}, nil
	}
	return none, refusal.NotFound.New(fmt.Sprintf("version links: ls -l %s/version-*", r.Dir()), "no member knows a log number %d", n)
}

// startLinks returns the version links with which the replica of host begins at the start of log n: those of the primary, or of another
// member that knows a log of that number.
func startLinks(t symlinktree.Reader, r symlinktree.Resource, host string, n int) []symlinktree.Version {
	p := schema.Primary.Of(r).Get(t)
	h := history.Read(t, r)
	others := slices.DeleteFunc(status.Members(t, string(r)), func(m string) bool { return m == host })
	for _, member := range append(append([]string{p}, others...), host) {
		if v, ok := h.Link(member, n); ok {
			return h.Foot(member, logfile.Name{Seq: n, Host: v.Origin})
		}
	}
	return nil
}

// CheckDetached refuses while the disk is attached, because marsd reads the position only when it opens the disk.
func CheckDetached(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	if schema.Attach.Of(r, host).Get(t) || schema.IsAttached.Of(r, host).Get(t) {
		return refusal.New(fmt.Sprintf("marsadm detach %s", r), "the disk is attached on %s, and replay would go on where it is", host)
	}
	return nil
}

// PlanSetReplay moves the replica of host to the position to. The operations in forget delete its old position and come first.
func PlanSetReplay(t symlinktree.Reader, r symlinktree.Resource, host string, to symlinktree.Replay) (forget, start []change.Op) {
	for at, e := range schema.Version.Row.In(t.List(r.Dir())) {
		if at.Host == host && at.Seq >= to.Seq {
			forget = append(forget, change.Delete(e.Path))
		}
	}
	if schema.Replay.Of(r, host).Exists(t) {
		forget = append(forget, change.Delete(schema.Replay.Of(r, host).Path))
	}
	start = []change.Op{change.Set(schema.Faked.Of(r, host).To(symlinktree.Faked{All: true, Grown: -1})),
		change.Set(schema.Replay.Of(r, host).To(to))}
	for _, l := range slices.Backward(startLinks(t, r, host, to.Seq)) {
		start = append(start, change.Set(schema.Version.Of(r, l.Seq, host).To(l)))
	}
	return forget, append(start, change.Set(schema.SkipCheck.Of(r, host).To(schema.FirstLog{Seq: to.Seq, NotCopied: true})))
}
