package snapshots

import (
	"errors"
	"maps"
	"slices"
	"time"

	"mars/cluster/model/job"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// leased is what a Keeper remembers of a request.
type leased struct {
	job.Lease
	order    schema.SnapshotOrder
	since    time.Time
	doubtful bool                  // see request.Doubtful
	answer   schema.SnapshotAnswer // it counts even while the link cannot be written
	pause    string                // see request.Pause
	pauseEnd time.Time
}

func (k *Keeper) answerLink(token string) *schema.Link[schema.SnapshotAnswer] {
	return schema.SnapshotReply.Of(k.r.Node, string(k.r.Res), token)
}

// readRequests returns the requests about the resource, and the tokens of answers without a request.
func (k *Keeper) readRequests() (list []request, orphans []string) {
	now := time.Now()
	dir := schema.LocalDir.Of(k.r.Node).Path
	former := k.leases
	for _, l := range former {
		if l.Expired(now, k.cfg.Lease) { // after a stall of marsd the tree in memory can lack the renewals
			if _, err := k.r.Tree.Rescan(dir); err != nil {
				k.r.Log.Warn("cannot read the requests about snapshots", logkey.Err, err)
			}
			break
		}
	}
	entries := k.r.Tree.List(dir)
	asked := make(map[string]bool)
	k.leases = make(map[string]*leased, len(former))
	for at, e := range schema.SnapshotAsk.Row.In(entries) {
		if at.Res != k.r.Res {
			continue
		}
		asked[at.Key] = true
		if _, isJob := job.ReadCall(e.Path, e.Value); isJob {
			continue
		}
		l := former[at.Key]
		if l == nil {
			l = &leased{Lease: job.BeginLease(e.Stamp, now), since: now, doubtful: !k.looked, answer: k.answerLink(at.Key).Get(k.r.Tree)}
		}
		if l.Observe(e.Stamp, now) {
			l.doubtful = false
		}
		r := request{
			SnapshotRequest: schema.SnapshotAsk.Of(at.Host, string(at.Res), at.Key).Parse(e.Value).V, Token: at.Key, Answer: l.answer,
			Doubtful: l.doubtful, Expired: l.Expired(now, k.cfg.Lease), InGracePeriod: now.Sub(l.since) < requestGrace,
		}
		if now.Before(l.pauseEnd) {
			r.Pause = l.pause
		}
		l.order = r.Order
		k.leases[at.Key] = l
		list = append(list, r)
	}
	k.looked = true
	for at := range schema.SnapshotReply.Row.In(entries) {
		if at.Res == k.r.Res && !asked[at.Key] {
			orphans = append(orphans, at.Key)
		}
	}
	slices.SortStableFunc(list, func(a, b request) int { return k.leases[a.Token].since.Compare(k.leases[b.Token].since) })
	return list, orphans
}

// answer sets the answer to a request, if that still exists.
func (k *Keeper) answer(token string, verdict schema.SnapshotVerdict, text string) {
	if l := k.leases[token]; l != nil {
		l.answer = schema.SnapshotAnswer{Verdict: verdict, Text: text}
	}
}

func (k *Keeper) publishAnswers() {
	for _, token := range slices.Sorted(maps.Keys(k.leases)) {
		if a := k.leases[token].answer; a.Verdict != "" {
			k.r.Put(k.answerLink(token).To(a))
		}
	}
}

// forget removes a request before its answer, because a request without an answer would be carried out again.
func (k *Keeper) forget(token string) {
	var err error
	if k.leases[token] != nil {
		err = k.r.Tree.Unlink(schema.SnapshotAsk.Of(k.r.Node, string(k.r.Res), token).Path)
	}
	if err == nil {
		delete(k.leases, token)
		err = k.r.Tree.Unlink(k.answerLink(token).Path)
	}
	if err != nil {
		k.r.Log.Warn("cannot remove a request about a snapshot", logkey.Err, err)
	}
}

// publishStates writes a status link for each snapshot and each further volume, and deletes the others. A former member
// publishes nothing.
func (k *Keeper) publishStates(eng *device.Engine) {
	if !k.r.Member() {
		return
	}
	newBytes := time.Since(k.lastBytes) >= bytesPolls*k.cfg.Poll
	if newBytes {
		k.lastBytes = time.Now()
	}
	exists := make(map[string]bool)
	for _, info := range k.list() {
		exists[info.Name] = true
		link := schema.Snapshot.Of(k.r.Res, k.r.Node, info.Name)
		s := schema.SnapshotState{
			At: info.At.String(), Time: symlinktree.Stamp(info.Time.UnixNano()), Size: info.Size, Bytes: info.Bytes,
			Writable: info.Writable, Temporary: info.Temporary, Detached: eng == nil, Ended: string(info.Ended), Why: whyEnded(info),
		}
		for key, state := range k.exports[info.Name].describe(&s, info, k.layout(eng)) {
			exists[key] = true
			k.r.Put(schema.SnapshotVolume.Of(k.r.Res, k.r.Node, key).To(state))
		}
		if was := link.Get(k.r.Tree); !newBytes && s.Socket != "" && was.Time == s.Time {
			s.Bytes = was.Bytes
		}
		k.r.Put(link.To(s))
	}
	var err error
	entries := k.r.Tree.List(schema.StatusDir.Of(k.r.Res, k.r.Node).Path)
	for _, row := range []*schema.Row{schema.SnapshotVolume.Row, schema.Snapshot.Row} {
		for at, e := range row.In(entries) {
			if !exists[at.Key] {
				err = errors.Join(err, k.r.Tree.Delete(e.Path))
			}
		}
	}
	if err != nil {
		k.r.Log.Error("cannot delete the link of a snapshot", logkey.Err, err)
	}
}
