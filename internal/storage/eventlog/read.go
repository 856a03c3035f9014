package eventlog

import (
	"errors"
	"runtime"
	"slices"
	"sync"
	"time"
)

// Filter selects events. Its zero value selects all but measurements.
type Filter struct {
	Since    time.Time
	Resource string // only the events of this resource
	Kinds    []Kind // only these
}

// Matches reports whether the filter selects an event.
func (f Filter) Matches(e Event) bool {
	switch {
	case e.ClusterTime().Before(f.Since):
		return false
	case f.Resource != "" && !e.Concerns(f.Resource):
		return false
	case len(f.Kinds) == 0:
		return e.Kind != Measurement
	}
	return slices.Contains(f.Kinds, e.Kind)
}

// needs reports whether a class can have events that the filter selects.
func (f Filter) needs(class Class) bool {
	if len(f.Kinds) == 0 {
		return class != Measurements
	}
	return slices.ContainsFunc(f.Kinds, func(k Kind) bool {
		return k.class() == class || (class == Routine && (k == Command || k == Action))
	})
}

// Read returns the selected events of all nodes in order. They include commands that still run on this node.
func (d Dir) Read(f Filter) ([]Event, error) {
	follower := d.Follow(f)
	follower.withRunning = true
	return follower.Next()
}

// Follower reads the log again and again. It is not safe for concurrent use.
type Follower struct {
	dir         Dir
	filter      Filter
	withRunning bool
	offsets     map[string]int64 // how far each segment has been read, by its name
	unmoved     map[string]bool  // the IDs of events that were returned from the inbox, and were not in the log yet
}

// Follow returns a Follower of the events that all the filters select. It takes at most one filter.
func (d Dir) Follow(filter ...Filter) *Follower {
	f := &Follower{dir: d, unmoved: make(map[string]bool)}
	if len(filter) > 0 {
		f.filter = filter[0]
	}
	return f
}

// Next returns the events that no earlier call has returned, in order. A command is returned when it has ended.
func (f *Follower) Next() ([]Event, error) {
	// The inbox comes first: an event that marsd moves meanwhile is then found in the log.
	submissions, err := f.dir.submissions()
	if err != nil {
		return nil, err
	}
	logged, err := f.readLog()
	if err != nil {
		return nil, err
	}
	var events []Event
	if len(logged) > 0 {
		events = logged[:0]
	}
	inInbox := make(map[string]bool)
	for _, s := range submissions {
		for _, e := range s.events {
			inInbox[e.ID] = true
		}
	}
	for _, e := range logged {
		isOwn := e.Node == f.dir.node
		if !isOwn || !f.unmoved[e.ID] {
			events = append(events, e)
		}
		switch {
		case isOwn && inInbox[e.ID]:
			f.unmoved[e.ID] = true
		case isOwn:
			delete(f.unmoved, e.ID)
		}
	}
	for _, s := range submissions {
		for _, e := range s.events {
			if !f.unmoved[e.ID] && f.filter.Matches(e) && (f.withRunning || !s.running) {
				f.unmoved[e.ID] = true
				events = append(events, e)
			}
		}
	}
	Sort(events)
	return events, nil
}

// Newest returns the Seq of the newest entry that the log has of each node.
func (d Dir) Newest() (map[string]int64, error) {
	segments, err := d.segments(func(Class) bool { return true })
	if err != nil {
		return nil, err
	}
	newest, done := make(map[string]int64), make(map[stream]bool)
	for _, s := range slices.Backward(segments) {
		if done[s.stream] {
			continue
		}
		entries, _, err := d.readSegment(s, 0)
		if err != nil {
			return nil, err
		}
		if len(entries) > 0 {
			done[s.stream] = true
			newest[s.origin] = max(newest[s.origin], entries[len(entries)-1].Seq)
		}
	}
	return newest, nil
}

// segmentEvents is the result of reading one segment.
type segmentEvents struct {
	events []Event
	offset int64
	err    error
}

// readLog returns the selected events that were appended since the last call.
func (f *Follower) readLog() ([]Event, error) {
	segments, err := f.dir.segments(f.filter.needs)
	if err != nil {
		return nil, err
	}
	results := make([]segmentEvents, len(segments))
	slots := make(chan struct{}, runtime.GOMAXPROCS(0))
	var reading sync.WaitGroup
	for i, s := range segments {
		results[i].offset = f.offsets[s.name()]
		if s.size <= results[i].offset {
			continue
		}
		slots <- struct{}{}
		reading.Go(func() {
			results[i] = f.decode(s, results[i].offset)
			<-slots
		})
	}
	reading.Wait()
	count := 0
	for _, r := range results {
		err = errors.Join(err, r.err)
		count += len(r.events)
	}
	if err != nil {
		return nil, err
	}
	events := make([]Event, 0, count)
	f.offsets = make(map[string]int64, len(segments))
	for i, s := range segments {
		f.offsets[s.name()] = results[i].offset
		events = append(events, results[i].events...)
	}
	return events, nil
}

func (f *Follower) decode(s segment, offset int64) (r segmentEvents) {
	var entries []Entry
	entries, r.offset, r.err = f.dir.readSegment(s, offset)
	for _, entry := range entries {
		if e, err := entry.Event(); err == nil && e.Node == s.origin && f.filter.Matches(e) {
			r.events = append(r.events, e)
		}
	}
	return r
}
