package raftstore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"mars/cluster/model/failover"
	"mars/internal/sys/wait"
	"mars/internal/testkit/crashfs"
	"mars/internal/testkit/faultnet"
	"mars/internal/testkit/mutants"
	"mars/internal/testkit/testutil"
)

const sharedKey = "shared"

// oracle checks the contract of Swap. Each node changes sharedKey, and the key of its name. A value has the number of its
// call and the version that it replaces.
type oracle struct {
	mu        sync.Mutex
	calls     int
	newest    map[string]uint64 // by key, of all answers
	successor map[string]string // by key and version
	succeeded map[string]int    // by node, its last successful call
	own       map[string]uint64 // by node, the version of its key after that call
	faults    []string
}

func newOracle() *oracle {
	return &oracle{newest: map[string]uint64{}, successor: map[string]string{}, succeeded: map[string]int{}, own: map[string]uint64{}}
}

func (o *oracle) client(ctx context.Context, a *Store) {
	known := map[string]uint64{}
	for reads := 2; wait.Sleep(ctx, 400*time.Millisecond) == nil; reads-- { // a change would hide a late call
		o.mu.Lock()
		o.calls++
		number, least := o.calls, maps.Clone(o.newest)
		o.mu.Unlock()
		var changes []Entry
		for _, key := range []string{sharedKey, a.cfg.Node} {
			if reads <= 0 {
				changes = append(changes, Entry{key, known[key], fmt.Append(nil, number, known[key])})
				least[key] = max(least[key], known[key]+1)
			}
		}
		short, cancel := context.WithTimeout(ctx, time.Second)
		got, err := a.Swap(short, changes)
		cancel()
		if err != nil {
			reads = 6
			continue
		}
		o.check(a.cfg.Node, number, got, known, least)
	}
}

func (o *oracle) check(node string, number int, got []Entry, known, least map[string]uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	fault := func(key, text string) {
		o.faults = append(o.faults, fmt.Sprintf("call %d of %s: key %s %s", number, node, key, text))
	}
	for _, e := range got {
		var writer, replaced int
		_, _ = fmt.Sscan(string(e.Value), &writer, &replaced)
		from, to := fmt.Sprint(e.Key, replaced), fmt.Sprint(e.Version, writer)
		switch other, seen := o.successor[from]; {
		case e.Version <= known[e.Key]:
			fault(e.Key, "has not changed")
		case seen && other != to:
			fault(e.Key, "has two successors of one version")
		case e.Key == node && e.Version != o.own[node] && writer <= o.succeeded[node]:
			fault(e.Key, "was changed by a call before the last success")
		}
		known[e.Key], o.successor[from], o.newest[e.Key] = e.Version, to, max(o.newest[e.Key], e.Version)
	}
	for key, version := range least {
		if known[key] < version {
			fault(key, "is outdated")
		}
	}
	o.succeeded[node], o.own[node] = number, known[node]
}

// recover ends all faults, and waits until a new call of each node has succeeded.
func (o *oracle) recover(w *world) {
	w.net.Heal()
	w.start(w.names...)
	o.mu.Lock()
	last := o.calls
	o.mu.Unlock()
	w.await("all calls succeed", func() bool {
		o.mu.Lock()
		defer o.mu.Unlock()
		return !slices.ContainsFunc(w.names, func(name string) bool { return o.succeeded[name] <= last })
	})
	w.settle()
}

func (w *world) cutPower(name string) {
	n := w.nodes[name]
	n.disk.PowerCut()
	w.stop(name)
	n.disk = n.disk.Crash(crashfs.Policies[w.rand.IntN(len(crashfs.Policies))], w.rand)
}

// disturb causes a fault that destroys no store.
func (w *world) disturb() {
	name := w.pick(w.names)
	if leader := w.quorum().Leader; leader != "" && w.rand.IntN(2) == 0 {
		name = leader
	}
	switch n := w.nodes[name]; w.rand.IntN(13) {
	case 0:
		n.disk.CutAt(n.disk.Ops() + 1 + w.rand.Uint64N(4))
		w.pass(time.Second)
		w.cutPower(name)
	case 1:
		for _, name := range w.names {
			w.cutPower(name)
		}
		w.start(w.names...)
	case 2:
		w.stop(name)
		w.start(name)
	case 3:
		w.isolate(name)
	case 4:
		for range 4 {
			w.net.SetLink(address(name), address(w.pick(w.others(name))), faultnet.Link{Silent: true})
		}
	case 5:
		w.net.SetAll(faultnet.Link{Delay: faultnet.Distant / 2, Jitter: tick, BreakEvery: 20_000})
	case 6:
		n.disk.Inject(crashfs.Fault{Ops: crashfs.OpWrite | crashfs.OpDatasync, After: w.rand.IntN(2), Count: 1, Err: syscall.EIO, Short: true})
	case 7:
		if w.quorum().Settled {
			w.group.Nodes, w.group.Founders = nil, nil
			for _, i := range w.rand.Perm(len(w.names))[:3+2*w.rand.IntN(2)] {
				w.group.Nodes = append(w.group.Nodes, w.names[i])
			}
		}
	case 8:
		w.repeatCalls(name, 300)
	case 9:
		n.disk.Inject(crashfs.Fault{Ops: crashfs.OpDatasync, Count: 5, Delay: w.delay(time.Duration(w.rand.IntN(9)) * tick)})
	default:
		w.net.Heal()
		w.start(w.names...)
	}
}

// The seed repeats the faults, but not the time-outs of Raft.
func TestRandomFaults(t *testing.T) {
	first := testutil.Seed(t)
	for seed := first; seed < first+testutil.ByTier[uint64](1, 20, 500) && !t.Failed(); seed++ {
		t.Log("seed", seed)
		playRandomFaults(t, seed)
	}
}

// The runs of these seeds have once not ended. A seed repeats only the first faults, so they rarely meet the cause again,
// which TestVoterJoinsBusyLeader scripts.
func TestFaultySeeds(t *testing.T) {
	testutil.Long(t)
	for _, seed := range []uint64{1799100861066142285, 1799167102882415297} {
		for range testutil.ByTier(0, 3, 100) {
			playRandomFaults(t, seed)
		}
	}
}

// A leader adds voters while it waits for its disk. It must not send them its snapshot without them again and again.
func TestVoterJoinsBusyLeader(t *testing.T) {
	inWorld(t, 1, 5, newOracle().client, func(w *world) {
		// The followers confirm a change when the leader is already writing the next calls.
		leader := w.quorum().Leader
		for _, voter := range w.group.Nodes {
			if voter == leader {
				w.slowDown(voter, 10*tick)
			} else {
				w.slowDown(voter, 15*tick)
			}
		}
		w.group.Nodes, w.group.Founders = w.names, nil
		w.await("all nodes vote", func() bool {
			return w.Failed() || len(failover.VoterOf(w, "e").Members) == len(w.names)
		})
	})
}

// playRandomFaults disturbs a group, and checks the answers to its clients.
func playRandomFaults(t *testing.T, seed uint64) {
	o := newOracle()
	inWorld(t, seed, 6, o.client, func(w *world) {
		for range 4 {
			victim := w.pick(w.group.Nodes)
			backup := w.nodes[victim].disk.KillState()
			for range 10 {
				w.disturb()
				w.pass(time.Duration(w.rand.IntN(30)) * tick)
			}
			o.recover(w)
			w.stop(victim)
			w.install(victim)
			if w.rand.IntN(2) == 0 {
				w.nodes[victim].disk = backup
			}
			o.recover(w)
		}
	})
	if len(o.faults) > 0 {
		t.Error(o.faults[0])
	}
}

// A lost change arrives after a later success, at a leader that has seen neither.
func TestDelayedCall(t *testing.T) {
	for _, restart := range []bool{false, true} {
		inWorld(t, 1, 4, nil, func(w *world) {
			o := newOracle()
			read := func(number int) { o.check("d", number, w.swap("d", time.Minute), map[string]uint64{}, nil) }
			read(1)
			w.net.SetAll(faultnet.Link{Silent: true})
			_, _ = w.try("d", tick, Entry{Key: "d", Value: []byte("2 0")})
			if restart {
				w.stop("d")
			}
			w.net.Heal()
			w.start("d")
			read(3)
			w.stop(w.group.Nodes...)
			w.start(w.group.Nodes...)
			w.settle()
			w.repeatCalls(w.quorum().Leader, 300)
			read(4)
			if len(o.faults) > 0 {
				w.Errorf("restart %v: %s", restart, o.faults[0])
			}
		})
	}
}

// The voters cannot detect that all of them were restored together. The oracle has to report the lost changes.
func TestOracleFindsLostChanges(t *testing.T) {
	o := newOracle()
	inWorld(t, 1, 3, o.client, func(w *world) {
		backups := map[*node]*crashfs.FS{}
		w.stop(w.names...)
		for _, n := range w.nodes {
			backups[n] = n.disk.KillState()
		}
		w.start(w.names...)
		w.await("a change has succeeded", func() bool {
			o.mu.Lock()
			defer o.mu.Unlock()
			return len(o.newest) > 0
		})
		w.stop(w.names...)
		for n, backup := range backups {
			n.disk = backup
		}
		o.recover(w)
	})
	if len(o.faults) == 0 {
		t.Error("the oracle accepts lost changes")
	}
}

var voterMutants = mutants.Group{
	Run:   "^Test(RandomFaults|Forgetful|Delayed|LateCalls|Durable)",
	Flags: []string{"-test.count=3"},
	Mutants: []mutants.Mutant{
		{Name: "no comparison", In: "raftstore.table.apply", Old: "t.Entries[e.Key].Version != e.Version", New: "false"},
		{Name: "late calls", In: "raftstore.table.apply", Old: " || c.Number <= s.Number", New: ""},
		{Name: "earlier starts", In: "raftstore.table.apply", Old: " && s.Index == c.Session", New: ""},
		{Name: "no sync", In: "raftstore.store.write", Old: "s.files[file].Datasync()", New: "nil"},
		{Name: "early answers", In: "raftstore.voter.save", Old: "done := make(chan error, 1)", New: "OLD; v.send(b.held)"},
		{Name: "early leader", In: "raftstore.voter.step", Old: "kind == pb.MsgVoteResp", New: "false"},
		{Name: "early snapshots", In: "raftstore.isEarlySnapshot", New: "return false", Run: "^TestVoterJoinsBusyLeader"},
		{Name: "restored store", In: "raftstore.voter.meet", Old: "d.Serials[v.id] > v.serials[v.id]", New: "false"},
	},
}

func TestCodeMutants(t *testing.T) {
	mutants.Check(t, voterMutants)
}
