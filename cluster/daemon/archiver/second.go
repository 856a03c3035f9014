package archiver

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"mars/cluster/model/policy"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/storage/archive"
	"mars/internal/storage/archive/store"
	"mars/internal/sys/wait"
)

// A second archive continues that of a drained member. It must not take the space that the first one needs, so this
// file decides whether it fits. withdraw.go deletes one that does not.

// second is the state of a member that continues the archive of a drained member.
type second struct {
	relief atomic.Pointer[policy.Relief] // nil: this member has none, and has to begin none
	filled atomic.Bool                   // see schema.WishState

	// These belong to the worker of the resource.
	survey   *survey // nil: none runs
	reserved int64   // the last value of Room.Reserved
}

// usage is what a listing tells about the space that the archives of the resource take.
type usage struct {
	byHost     map[string]int64
	own        int64 // bytes of the writer's chain
	restorable bool  // that chain has a recovery point
}

// roomDemand is the space that a second archive takes. It will grow to the size of the first one.
type roomDemand struct {
	first  int64 // bytes of the first archive; 0: it is not in this target
	stored int64 // bytes of the second one
}

func demandBeside(firstWriters []string, byHost map[string]int64) (d roomDemand) {
	for _, host := range firstWriters {
		d.first = max(d.first, byHost[host])
	}
	return d
}

// headroom is for the next writes of both archives.
func (d roomDemand) headroom() int64 { return d.first / 4 }

// rest returns the free bytes that the second archive still needs.
func (d roomDemand) rest() int64 { return max(0, d.first+d.headroom()-d.stored) }

// demandOnRoom returns the demand of the follower's archive; zero unless that is a second one.
func (f *follower) demandOnRoom() roomDemand {
	relief := f.second.relief.Load()
	if relief == nil {
		return roomDemand{}
	}
	d := demandBeside(relief.FirstWriters, f.usage.byHost)
	d.stored = max(f.usage.own, f.Listed, f.parts.AllBytes())
	return d
}

// Room tells whether a second archive fits into its backup target.
type Room struct {
	Waits bool // it must not begin now

	// See schema.WishState.
	Reserved int64
	NoRoom   string
	Filled   bool
}

// Relieve passes the facts about the second archive of this member, or zero. Only the worker of the resource calls it.
func (a *Archiver) Relieve(relief policy.Relief) Room {
	x := &a.second
	if relief.Target == "" {
		x.relief.Store(nil)
	} else {
		x.relief.Store(&relief)
	}
	isNeeded := relief.Target != "" && !relief.FirstIsBack
	if !isNeeded {
		x.filled.Store(false)
	}
	_, begun := a.file.continuous()
	var room Room
	switch {
	case isNeeded && (relief.Filled || x.filled.Load()):
		room = Room{Waits: !begun, Filled: true, NoRoom: "its first image has filled the target"}
	case isNeeded && !begun:
		room = a.roomToBegin(relief)
	case relief.Target != "" && begun:
		room.Reserved = a.reservedByFollower()
	}
	if x.survey != nil && (begun || !isNeeded || room.Filled) {
		x.survey.cancel()
		x.survey = nil
	}
	x.reserved = room.Reserved
	return room
}

// reservedByFollower keeps the former reservation until the follower has listed the target.
func (a *Archiver) reservedByFollower() int64 {
	if f := a.continuous.Load(); f != nil {
		if demand := f.progress.Load().room; demand.first > 0 {
			return demand.rest()
		}
	}
	return a.second.reserved
}

// roomToBegin judges by the last result of the survey, which it starts if necessary.
func (a *Archiver) roomToBegin(relief policy.Relief) Room {
	if a.second.survey == nil {
		a.second.survey = a.startSurvey(relief)
	}
	found := a.second.survey.result.Load()
	if found == nil {
		return Room{Waits: true}
	}
	needed := found.demand.rest()
	left := max(0, found.free-relief.Reserved)
	if found.known && left < needed {
		return Room{Waits: true, NoRoom: fmt.Sprintf("it needs %s, and %s are available", wording.SizeText(needed), wording.SizeText(left))}
	}
	return Room{Reserved: needed}
}

// survey is the goroutine that watches the space of a target until the second archive begins.
type survey struct {
	cancel context.CancelFunc
	result atomic.Pointer[surveyResult] // nil: there is none yet
}

type surveyResult struct {
	demand roomDemand
	free   int64
	known  bool // false: the archive begins, and its uploads show whether it fits
}

// startSurvey looks at the free space once in each Config.Poll. That is more often than a choice takes to settle, so
// the space that another resource has taken is known before its smaller reservation lets this archive begin.
func (a *Archiver) startSurvey(relief policy.Relief) *survey {
	ctx, cancel := context.WithCancel(a.ctx)
	s := &survey{cancel: cancel}
	a.wg.Go(func() {
		var demand roomDemand
		for {
			found, err := a.measure(ctx, relief, demand)
			a.report(err) // the attempt to begin publishes such an error
			demand = found.demand
			if before := s.result.Swap(&found); before == nil || *before != found {
				a.r.Wake()
			}
			if !found.known || wait.Sleep(ctx, a.cfg.Poll) != nil {
				return
			}
		}
	})
	return s
}

// measure returns the space of a target. It lists the archive only if the demand is not known yet.
func (a *Archiver) measure(ctx context.Context, relief policy.Relief, demand roomDemand) (surveyResult, error) {
	n, err := a.named().Read(relief.Target)
	if err != nil {
		return surveyResult{}, err
	}
	st, key, err := n.Open(n.Address, a.r.FS, a.cfg.Now)
	if err != nil {
		return surveyResult{}, err
	}
	defer st.Close()
	free, known := store.FreeSpace(ctx, st)
	if known && demand.first == 0 {
		dir := archive.ResourceDir(string(a.r.Res), schema.UUID.Get(a.r.Tree))
		listed, err := archive.Open(ctx, st, dir, key, time.Time{})
		if err != nil {
			return surveyResult{}, err
		}
		demand = demandBeside(relief.FirstWriters, listed.BytesByHost())
	}
	return surveyResult{demand: demand, free: free, known: known}, nil
}
