package archive

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"time"

	"mars/internal/format/logrecord"
	"mars/internal/format/schema"
	"mars/internal/storage/archive/store"
	"mars/internal/storage/extent"
	"mars/internal/sys/lists"
)

// noticePeriod is the time between the announcement and the deletion of an object, in which running restores can
// finish.
const noticePeriod = 24 * time.Hour

// uploadTimeout is how long the parts of an unfinished image stay after the last one.
const uploadTimeout = 7 * 24 * time.Hour

// NoteInterval returns how often the writer of an archive prunes it, and stores a note as a heartbeat.
func NoteInterval(p schema.ArchiveRetention) time.Duration { return min(24*time.Hour, p.Keep/2) }

// Pruning describes one call of Prune.
type Pruning struct {
	Now    time.Time
	Chains []string                // only these are pruned; nil: all are
	Live   string                  // a chain whose writer continues it
	Policy schema.ArchiveRetention // if it has a retention, it replaces the policies of the chains, and applies to backups, too
	AtOnce bool                    // delete without a notice
	DryRun bool

	RestorePoints map[string]string // are kept beside those of the notes, because a full target takes no new note
}

// Amount counts objects.
type Amount struct {
	Objects int   `json:"objects"`
	Bytes   int64 `json:"bytes"`
}

func (a *Amount) add(o store.Object) { a.Objects, a.Bytes = a.Objects+1, a.Bytes+o.Size }

// addAll counts an object, and the parts of an index.
func (a *Amount) addAll(e *entry) {
	a.Objects, a.Bytes = a.Objects+1+e.group.Objects, a.Bytes+e.stored.Size+e.group.Bytes
}

// Pruned is the result of Prune.
type Pruned struct {
	Deleted   Amount `json:"deleted"`
	Announced Amount `json:"announced"` // a later call deletes them
	Locked    Amount `json:"locked"`
	Spared    Amount `json:"spared,omitzero"` // images and logs with sectors that the newest image lacks
}

// Prune announces the deletion of the objects that no kept recovery point needs, and deletes those that were announced
// a day ago. The listing is out of date afterwards.
func (a *Archive) Prune(ctx context.Context, o Pruning) (result Pruned, err error) {
	ends := a.newestEnds()
	var lost extent.Ranges
	for _, end := range ends { // nothing expires in favour of a recovery point that cannot be restored
		id := end.state.entry().State
		objects, err := end.Chain.recipe(ctx, id)
		soundErr := end.Chain.CheckSound(ctx, id)
		if err := cmp.Or(err, soundErr); err != nil {
			return result, err
		}
		lost = lost.Union(objects.newestImage().Lost)
	}
	notes := a.allFacts(ctx)
	for _, n := range notes {
		if o.Chains != nil && !slices.Contains(o.Chains, n.Name) {
			continue
		}
		if n.err != nil && len(n.order) > 0 { // its restore points are not known
			err = cmp.Or(err, n.err)
			continue
		}
		p := pruner{Pruning: o, Chain: n.Chain, result: &result, lost: lost, needed: make(map[*entry]bool)}
		hasNewest := slices.ContainsFunc(ends, func(end *Place) bool { return end.Chain == n.Chain })
		if err := p.run(ctx, n.facts, hasNewest); err != nil {
			return result, err
		}
	}
	if ends != nil && lost == nil { // this key cannot tell which images of another one have the bad blocks
		othersErr := a.pruneOtherKeys(ctx, o, notes, ends, &result)
		err = cmp.Or(err, othersErr)
	}
	for _, file := range a.unknown {
		if file.IsUnfinished() && a.listed.Sub(file.Stored) > noticePeriod && !o.DryRun {
			deleteErr := a.store.Delete(ctx, file)
			err = cmp.Or(err, deleteErr)
		}
	}
	return result, err
}

// newestEnds returns the newest recovery points whose objects are listed.
func (a *Archive) newestEnds() (ends []*Place) {
	for _, c := range a.Chains {
		if spans := c.Spans(); len(spans) > 0 {
			ends = append(ends, c.placeOf(c.states[spans[len(spans)-1].To.State]))
		}
	}
	if ends == nil {
		return nil
	}
	return newest(ends)
}

// Expired reports whether a chain that has ended at a time is as Prune leaves it: it has no state, and another chain has a
// later one.
func (c *Chain) Expired(end time.Time) bool {
	return len(c.states) == 0 && slices.ContainsFunc(c.archive.Chains, func(other *Chain) bool {
		return slices.ContainsFunc(other.Spans(), func(s Span) bool { return s.To.Time.After(end) })
	})
}

// pruner prunes one chain.
type pruner struct {
	Pruning
	*Chain
	result *Pruned
	needed map[*entry]bool
	lost   extent.Ranges // the ranges that the newest image of the archive lacks

	active map[string]bool  // the states of images that are being stored
	swept  map[string]error // the results of deleteGroups, by directory
}

// older reports whether an object is older than a duration by the clock of this node and by that of the store.
func (p *pruner) older(e *entry, span time.Duration) bool {
	return p.Now.Sub(e.Time) > span && p.archive.listed.Sub(e.stored.Stored) > span
}

// keep keeps a log or an image with all objects below it.
func (p *pruner) keep(e *entry) {
	for ; e != nil && !p.needed[e]; e, _ = p.below(e) {
		p.needed[e] = true
		if e.Kind != Log {
			for _, part := range p.states[e.State].parts {
				p.needed[part] = true
			}
		}
	}
}

// choose decides which objects stay. It has no I/O.
func (p *pruner) choose(facts Facts, hasNewest bool) {
	policy := facts.Policy
	if p.Policy.Keep > 0 {
		policy.Keep, policy.Daily = p.Policy.Keep, p.Policy.Daily
	}
	var restorePoints []logrecord.Position
	for _, text := range slices.AppendSeq(slices.Collect(maps.Values(facts.Marks)), maps.Values(p.RestorePoints)) {
		at, _ := logrecord.ParsePosition(text) // the zero position keeps nothing
		restorePoints = append(restorePoints, at)
	}
	p.keepPointsInTime(policy, restorePoints)
	// The writer of a chain with a recent note can continue its last state, however short the retention of this call
	// is.
	note := p.note()
	recentNote := note != nil && facts.Policy.Keep > 0 && !p.older(note, 2*NoteInterval(facts.Policy))
	live := p.Name == p.Live || p.young(note, policy) || recentNote
	if spans := p.Spans(); len(spans) > 0 && (hasNewest || live) {
		p.keep(p.states[spans[len(spans)-1].To.State].entry())
	}
	p.keepUnfinished()
	if len(p.needed) > 0 || live {
		p.needed[p.note()], p.needed[p.report()] = true, true
	}
}

// young reports whether an object exists, and a policy keeps it because of its age.
func (p *pruner) young(e *entry, policy schema.ArchiveRetention) bool {
	return e != nil && (policy.Keep == 0 || !p.older(e, max(policy.Keep, policy.Lock)))
}

// keepPointsInTime keeps the logs and images that a policy or a restore point needs.
func (p *pruner) keepPointsInTime(policy schema.ArchiveRetention, restorePoints []logrecord.Position) {
	dailySpan := time.Duration(policy.Daily) * 24 * time.Hour
	days := make(map[string]bool) // those that have their daily image
	for _, s := range p.order {
		if p.young(s.log, policy) || slices.ContainsFunc(restorePoints, s.passes) {
			p.keep(s.log)
		}
		if slices.Contains(restorePoints, s.entry().At) {
			p.keep(s.entry())
		}
		e := s.image
		if e == nil {
			continue
		}
		day := e.Time.UTC().Format(time.DateOnly)
		daily := e.Kind != Step && !days[day] && policy.Daily > 0 && !p.older(e, dailySpan)
		if daily {
			days[day] = true
		}
		keptBackup := e.Kind == Backup && p.Policy.Keep == 0
		if p.young(e, policy) || daily || keptBackup {
			p.keep(e)
		}
	}
}

// findActive finds the unfinished images that have a recent part.
func (p *pruner) findActive(ctx context.Context) error {
	p.active = make(map[string]bool)
	for id, s := range p.states {
		if s.image != nil || s.parts == nil {
			continue
		}
		_, open, err := p.unfinishedParts(ctx, id)
		if err != nil {
			return err
		}
		for _, set := range []partSet{s.parts, open} {
			for _, e := range set {
				p.active[id] = p.active[id] || !p.older(e, uploadTimeout)
			}
		}
	}
	return nil
}

// keepUnfinished keeps the parts of images that are being stored, and the last images, on which those can lie.
func (p *pruner) keepUnfinished() {
	var last *entry
	for _, e := range p.entries {
		if e.Kind.isImage() {
			last = e
		} else if e.Kind.isPart() && p.active[e.State] {
			p.needed[e] = true
			p.keep(last)
		}
	}
}

func (e *entry) noticeKey() string { return e.State + "." + string(e.Kind) }

// notices returns when the deletion of objects was announced, by their noticeKey, and the notices themselves.
func (c *Chain) notices(ctx context.Context) (since map[string]time.Time, list []*object, err error) {
	since = make(map[string]time.Time)
	// A faulty notice announces nothing, so Prune replaces it.
	err = inOrder(ctx, lists.Filter(c.entries, func(e *entry) bool { return e.Kind == Notice }), dataAhead, (*entry).openOrLost,
		func(o *object) error {
			for _, key := range o.Expired {
				since[key] = o.stored.Stored
			}
			list = append(list, o)
			return nil
		})
	return since, list, err
}

// maxNotice is how many objects one notice names.
const maxNotice = 1 << 20

func (p *pruner) run(ctx context.Context, facts Facts, hasNewest bool) error {
	since, notices, err := p.notices(ctx)
	if err != nil {
		return err
	}
	if err := p.findActive(ctx); err != nil {
		return err
	}
	p.choose(facts, hasNewest)
	if err := p.keepBadBlocks(ctx); err != nil {
		return err
	}
	var announce []string
	due := func(e *entry) bool {
		at, announced := since[e.noticeKey()]
		return p.AtOnce || (announced && p.archive.listed.Sub(at) >= noticePeriod)
	}
	expired := lists.Filter(p.entries, func(e *entry) bool { return !p.needed[e] && e.Kind != Notice })
	// Children go before their parents, so that each object that stays after an interruption has all that it needs.
	rank := map[Kind]int{Index: 1, Part: 2, Faults: 3, Note: 4}
	slices.Reverse(expired)
	slices.SortStableFunc(expired, func(x, y *entry) int { return rank[x.Kind] - rank[y.Kind] })
	waiting := make(map[string]bool)
	for _, e := range expired {
		amount := &p.result.Announced
		if due(e) && !p.needed[e] {
			err := p.delete(ctx, e)
			if err == nil {
				p.result.Deleted.addAll(e)
				continue
			}
			if !errors.Is(err, store.ErrLocked) {
				return err
			}
			amount = &p.result.Locked
		}
		if _, announced := since[e.noticeKey()]; !announced && !waiting[e.noticeKey()] && len(announce) < maxNotice {
			announce = append(announce, e.noticeKey())
		}
		waiting[e.noticeKey()] = true
		p.needed[p.note()] = true
		amount.addAll(e)
		if rank[e.Kind] == 0 {
			p.keep(e)
		}
	}
	for _, o := range notices {
		if !slices.ContainsFunc(o.Expired, func(key string) bool { return waiting[key] }) {
			if err := p.delete(ctx, o.entry); err != nil && !errors.Is(err, store.ErrLocked) {
				return err
			}
		}
	}
	return p.announce(ctx, announce)
}

func (p *pruner) delete(ctx context.Context, e *entry) error {
	if p.DryRun {
		return nil
	}
	if e.Kind.isPart() {
		if err := p.deleteGroups(ctx, e); err != nil {
			return err
		}
	}
	return p.archive.store.Delete(ctx, e.stored)
}

// deleteGroups deletes the group of an index. For a part in the chain it deletes what is left of all groups of the image,
// because nothing leads to those afterwards.
func (p *pruner) deleteGroups(ctx context.Context, e *entry) error {
	dir := groupsDir(p.Dir(), e.State)
	if e.Kind == Index {
		dir = groupDir(p.Dir(), e.State, e.span.Off)
	}
	if err, done := p.swept[dir]; done {
		return err
	}
	objects, _, err := p.archive.store.List(ctx, dir)
	if err != nil {
		return err
	}
	if p.swept == nil {
		p.swept = make(map[string]error)
	}
	p.swept[dir] = forAll(ctx, lists.Map(objects, func(o store.Object) *entry { return &entry{stored: o} }), p.archive.store.Delete)
	return p.swept[dir]
}

// DeleteIncomplete deletes the parts of the incomplete images of the chain, and the files of its interrupted uploads.
// No recovery point needs them. Only the writer of the chain may call it, after it has durably abandoned these images.
// Locked objects are left to Prune.
func (c *Chain) DeleteIncomplete(ctx context.Context) error {
	p := pruner{Chain: c}
	for _, e := range slices.Backward(c.entries) {
		if !e.Kind.isPart() || c.states[e.State].image != nil {
			continue
		}
		if err := p.delete(ctx, e); err != nil && !errors.Is(err, store.ErrLocked) {
			return err
		}
	}
	for _, file := range c.archive.unknown {
		if !file.IsUnfinished() || path.Dir(file.Name) != c.Dir() {
			continue
		}
		if err := c.archive.store.Delete(ctx, file); err != nil {
			return err
		}
	}
	return nil
}

// forAll makes a request for each object, several at a time, up to the first error.
func forAll(ctx context.Context, list []*entry, request func(context.Context, store.Object) error) error {
	return inOrder(ctx, list, headersAhead, func(e *entry, ctx context.Context) (*entry, error) { return e, request(ctx, e.stored) },
		func(*entry) error { return nil })
}

func (p *pruner) announce(ctx context.Context, keys []string) error {
	if keys == nil || p.DryRun || slices.Contains(p.archive.others, p.Chain) {
		return nil
	}
	name := Name{State: NewID(0), Kind: Notice, Time: p.Now}
	data, err := NewBuilder(p.archive.key).Finish(p.Dir(), &name, Header{Expired: keys})
	if err != nil {
		return err
	}
	return p.archive.store.Put(ctx, p.Dir()+"/"+name.String(), data, time.Time{})
}

// Lock extends the locks of the note, of all objects of a state, and of the parts of an unfinished image.
func (c *Chain) Lock(ctx context.Context, id, unfinished string, until time.Time) error {
	note := c.note()
	list := lists.Filter(c.entries, func(e *entry) bool { return e == note || e.State == unfinished })
	if unfinished != "" {
		grouped, _, err := c.archive.store.List(ctx, groupsDir(c.Dir(), unfinished))
		if err != nil {
			return err
		}
		list = append(list, lists.Map(grouped, func(o store.Object) *entry { return &entry{stored: o} })...)
	}
	if id != "" {
		r, err := c.recipe(ctx, id)
		if !r.complete {
			return err
		}
		list = slices.Concat(list, r.indexes, lists.Filter(r.all(), func(e *entry) bool { return e.lost == nil }))
	}
	return forAll(ctx, list, func(ctx context.Context, o store.Object) error { return c.archive.store.Lock(ctx, o, until) })
}
