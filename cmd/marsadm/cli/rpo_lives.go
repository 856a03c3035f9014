package cli

import (
	"maps"
	"slices"
	"time"

	"mars/cluster/status"
	"mars/cluster/status/trend"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
)

// resourceLife is one resource from its creation to its deletion. The report finds them in the event log, because the
// tree knows only the present ones.
type resourceLife struct {
	trend.RPOLife
	name    string
	events  []eventlog.Event
	summary *status.ResourceSummary // nil: it was deleted
}

// resourceLives returns the present and the deleted resources that the user has asked for, by name and then by age.
func resourceLives(src rpoSource) (all []resourceLife) {
	history := trend.NewRPOHistory(src.Events, src.Now)
	events := make(map[string][]eventlog.Event)
	for _, e := range src.Events {
		for _, name := range e.Resources {
			events[name] = append(events[name], e)
		}
	}
	present := make(map[string]*status.ResourceSummary)
	for i, sum := range src.Summary.Resources {
		present[sum.Resource] = &src.Summary.Resources[i]
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(events)), maps.Keys(present))
	slices.SortFunc(names, status.NaturalCompare)
	for _, name := range slices.Compact(names) {
		if !src.Covers(name) {
			continue
		}
		var created time.Time
		if present[name] != nil {
			created = recentCreation(src.Context(name), src.Now, history.Has(name))
		}
		lives := divideEvents(name, history.Lives(name, created), events[name])
		lives[len(lives)-1].summary = present[name]
		all = append(all, lives...)
	}
	return all
}

// recordedWithin is the time after which the primary has stored the creation of a resource, if it ever does.
const recordedWithin = time.Hour

// recentCreation returns when the resource of the context was created, if its records may not tell that yet; else zero.
// marsd also writes the ID when it restores that link. So a resource with records counts as new only after a deletion.
func recentCreation(c *status.Context, now time.Time, hasRecords bool) time.Time {
	id := schema.ResourceID.Of(c.Resource()).Read(c.Tree)
	canBeNew := !hasRecords || schema.Deleted.Of(c.Resource()).Exists(c.Tree)
	if id.State != schema.Present || !canBeNew || c.Age(id.Stamp) > recordedWithin {
		return time.Time{}
	}
	return now.Add(-max(0, c.Age(id.Stamp)))
}

// divideEvents gives each life of a name the events from its creation on.
func divideEvents(name string, recorded []trend.RPOLife, events []eventlog.Event) (lives []resourceLife) {
	for _, l := range recorded {
		lives = append(lives, resourceLife{RPOLife: l, name: name})
	}
	for _, e := range events {
		i := len(lives) - 1
		for i > 0 && e.ClusterTime().Before(lives[i].Created) {
			i--
		}
		lives[i].events = append(lives[i].events, e)
	}
	return lives
}

// deletedAt returns when the last delete-resource began that has succeeded; zero: none is recorded.
func (l resourceLife) deletedAt() time.Time {
	for _, e := range slices.Backward(l.events) {
		if e.Command == "delete-resource" && e.Result == eventlog.Succeeded {
			return e.ClusterTime()
		}
	}
	return time.Time{}
}

// end returns the last time at which a deleted resource is known to have existed. It is zero without any figure,
// failover or drill.
func (l resourceLife) end() time.Time {
	end, _ := l.Last()
	for _, e := range l.events {
		isListed := e.Kind == eventlog.Failover || e.Kind == eventlog.Drill
		if isListed && e.ClusterTime().After(end) {
			end = e.ClusterTime()
		}
	}
	if deleted := l.deletedAt(); !end.IsZero() && deleted.After(end) {
		return deleted
	}
	return end
}

// overlaps reports whether the resource has existed at any time of a period.
func (l resourceLife) overlaps(p period) bool {
	return !l.Created.After(p.To) && (l.summary != nil || !l.end().Before(p.From))
}
