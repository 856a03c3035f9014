package controller

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/internal/testkit/crashfs"
	"mars/symlinktree"
)

const (
	ms     = time.Millisecond
	second = time.Second
)

var errPass = errors.New("the pass has failed")

// rig runs controllers on a tree in memory. It lives in a bubble of synctest, so its pauses take no real time, and a
// goroutine that is left at the end fails the test.
type rig struct {
	t     *testing.T
	tree  *symlinktree.Tree
	began time.Time

	mu     sync.Mutex
	size   int64
	passes map[string][]time.Duration // when they have begun, by "controller/key"
}

func inRig(t *testing.T, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		tree, err := symlinktree.Open("/mars", symlinktree.Options{FS: crashfs.New(1), Node: "a", Create: true})
		if err != nil {
			t.Fatal(err)
		}
		test(&rig{t: t, tree: tree, began: time.Now(), passes: map[string][]time.Duration{}})
	})
}

// pass is the work of a controller in a test. n counts the passes of the key, from 1.
type pass func(ctx context.Context, key string, n int) (again time.Duration, err error)

func succeed(context.Context, string, int) (time.Duration, error) { return 0, nil }
func fail(context.Context, string, int) (time.Duration, error)    { return 0, errPass }

// controller returns a controller with a key for each resource, which the size of that resource wakes after a second.
func (r *rig) controller(name string, do pass) *Controller {
	return &Controller{
		Name: name,
		Keys: Node{Tree: r.tree}.Resources,
		Concerns: func(at schema.Place) []string {
			if at.Row != schema.Size.Row {
				return nil
			}
			return []string{string(at.Res)}
		},
		Delay:   second,
		Backoff: wait.Backoff{Min: 2 * second, Max: 8 * second},
		Reconcile: func(ctx context.Context, key string) (time.Duration, error) {
			return do(ctx, key, r.notePass(name+"/"+key))
		},
	}
}

func (r *rig) notePass(id string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.passes[id] = append(r.passes[id], time.Since(r.began))
	return len(r.passes[id])
}

// run starts the controllers. stop returns when Run has returned.
func (r *rig) run(controllers ...*Controller) (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	running.Go(func() { Run(ctx, r.tree, controllers) })
	r.t.Cleanup(cancel)
	synctest.Wait()
	return func() {
		cancel()
		running.Wait()
	}
}

// change gives a resource a new size.
func (r *rig) change(res string) {
	r.mu.Lock()
	r.size++
	size := r.size
	r.mu.Unlock()
	r.set(schema.Size.Of(symlinktree.Resource(res)).To(size))
}

func (r *rig) set(path, value string) {
	if err := r.tree.Set(path, value); err != nil {
		r.t.Error(err)
	}
}

// at advances the clock to a time after the start.
func (r *rig) at(d time.Duration) {
	synctest.Sleep(d - time.Since(r.began))
}

func (r *rig) passesOf(id string) []time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.passes[id])
}

func (r *rig) expect(id string, want ...time.Duration) {
	r.t.Helper()
	if got := r.passesOf(id); !slices.Equal(got, want) {
		r.t.Errorf("%s has passes at %v, want %v", id, got, want)
	}
}

// TestSchedule changes one resource at given times, and compares the times of its passes during a minute.
func TestSchedule(t *testing.T) {
	slow := func(ctx context.Context, _ string, _ int) (time.Duration, error) { return 0, wait.Sleep(ctx, 5*second) }
	every := func(d time.Duration) pass {
		return func(context.Context, string, int) (time.Duration, error) { return d, nil }
	}
	// failing fails in the given passes, and asks for another pass after each other one.
	failing := func(again time.Duration, passes ...int) pass {
		return func(_ context.Context, _ string, n int) (time.Duration, error) {
			if slices.Contains(passes, n) {
				return 0, errPass
			}
			return again, nil
		}
	}
	for name, c := range map[string]struct {
		do       pass
		wakeEnds bool
		changes  []float64 // in seconds, as want
		want     []float64
	}{
		"each change wakes":                    {succeed, false, []float64{0, 10}, []float64{1, 11}},
		"a burst shares one pass":              {succeed, false, []float64{0, 0.25, 0.5, 0.75}, []float64{1}},
		"a stream does not postpone the pass":  {succeed, false, []float64{0, 0.75, 1.5, 2.25}, []float64{1, 2.5}},
		"changes during a pass are not lost":   {slow, false, []float64{0, 2, 3}, []float64{1, 7}},
		"a requested pass comes":               {every(25 * second), false, []float64{0}, []float64{1, 26, 51}},
		"it does not block a change":           {every(25 * second), false, []float64{0, 10}, []float64{1, 11, 36}},
		"a change does not postpone it":        {every(25 * second), false, []float64{0, 25.5}, []float64{1, 26, 51}},
		"changes do not multiply the requests": {every(25 * second), false, []float64{0, 2, 4, 6}, []float64{1, 3, 5, 7, 32, 57}},

		"pauses double up to their limit":  {failing(0, 1, 2, 3, 4), false, []float64{0}, []float64{1, 3, 7, 15, 23}},
		"changes do not bypass them":       {failing(0, 1, 2, 3), false, []float64{0, 4, 8, 9}, []float64{1, 3, 7, 15}},
		"a success resets them":            {failing(0, 1, 2, 4), false, []float64{0, 20}, []float64{1, 3, 7, 21, 23}},
		"also with a requested pass":       {failing(30*second, 1, 2, 4), false, []float64{0}, []float64{1, 3, 7, 37, 39}},
		"a change may end a pause":         {failing(0, 1, 2, 3), true, []float64{0, 8}, []float64{1, 3, 7, 9}},
		"an early attempt keeps the pause": {failing(0, 1, 2, 3), true, []float64{0, 4}, []float64{1, 3, 5, 9}},
	} {
		t.Run(name, func(t *testing.T) {
			inRig(t, func(r *rig) {
				controller := r.controller("c", c.do)
				controller.WakeEndsBackoff = c.wakeEnds
				r.run(controller)
				for _, at := range seconds(c.changes) {
					r.at(at)
					r.change("r")
				}
				r.at(time.Minute)
				r.expect("c/r", seconds(c.want)...)
			})
		})
	}
}

func seconds(list []float64) (times []time.Duration) {
	for _, s := range list {
		times = append(times, time.Duration(s*float64(second)))
	}
	return times
}

func TestOnlyConcernedKeysAreWoken(t *testing.T) {
	inRig(t, func(r *rig) {
		r.change("r")
		r.change("s")
		r.run(r.controller("c", succeed))
		r.at(10 * second)
		r.change("r")
		r.set(schema.Primary.Of("s").To("a"))
		r.at(time.Minute)
		r.expect("c/r", second, 11*second)
		r.expect("c/s", second)
	})
}

// A wake-up at any time around the end of a pass is followed by another pass, also while the key becomes idle.
func TestNoWakeUpIsLost(t *testing.T) {
	for _, offset := range []time.Duration{0, 1, echoTime - 1, echoTime, echoTime + 1} {
		for range 20 { // the order of simultaneous events is random
			inRig(t, func(r *rig) {
				c := r.controller("c", succeed)
				r.run(c)
				c.Wake("r")
				time.Sleep(second + offset)
				c.Wake("r")
				r.at(time.Minute)
				passes := r.passesOf("c/r")
				if last := passes[len(passes)-1]; last < second+offset {
					r.t.Errorf("no pass follows the wake-up at %v: %v", second+offset, passes)
				}
			})
		}
	}
}

func TestWakeUpsWaitForPrepare(t *testing.T) {
	inRig(t, func(r *rig) {
		c := r.controller("c", succeed)
		c.Keys = nil
		c.Prepare = func(context.Context) { time.Sleep(10 * second) }
		c.Wake("early")
		r.run(c)
		r.change("r")
		r.at(time.Minute)
		r.expect("c/early", 11*second)
		r.expect("c/r", 11*second)
	})
}

// If the tree has dropped changes before they were read, all keys are woken.
func TestDroppedChangesWakeAll(t *testing.T) {
	inRig(t, func(r *rig) {
		r.change("r")
		c := r.controller("c", succeed)
		r.run(c)
		r.at(10 * second)
		const forgotten = 0 // the tree knows no changes from before it was opened
		dispatch(r.tree, forgotten, []*Controller{c})
		r.at(time.Minute)
		r.expect("c/r", second, 11*second)
	})
}

func TestPoll(t *testing.T) {
	inRig(t, func(r *rig) {
		c := r.controller("c", succeed)
		c.Poll = func() []string { return []string{"r"} }
		c.PollInterval = 25 * second
		r.run(c)
		r.at(time.Minute)
		r.expect("c/r", 26*second, 51*second)
	})
}

// The interval counts from the end of a pass, so that slow passes do not follow each other without a pause.
func TestPeriodic(t *testing.T) {
	inRig(t, func(r *rig) {
		r.run(periodic("c", 10*second, func(ctx context.Context) {
			r.notePass("c")
			_ = wait.Sleep(ctx, 12*second)
		}))
		r.change("r")
		r.at(time.Minute)
		r.expect("c", 10*second, 32*second, 54*second)
	})
}

func TestKeysHaveTheirOwnBackoff(t *testing.T) {
	inRig(t, func(r *rig) {
		r.run(r.controller("c", fail))
		r.change("r")
		r.at(16 * second)
		r.change("s")
		r.at(20 * second)
		r.expect("c/r", second, 3*second, 7*second, 15*second)
		r.expect("c/s", 17*second, 19*second)
	})
}

// Whichever function of a controller hangs, other controllers go on. So do its own keys beside many hanging passes.
func TestHangingHoldsUpNobody(t *testing.T) {
	inRig(t, func(r *rig) {
		hang := func() []string {
			<-r.t.Context().Done()
			return nil
		}
		inPass := r.controller("pass", func(_ context.Context, key string, _ int) (time.Duration, error) {
			if key != "healthy" {
				hang()
			}
			return 0, nil
		})
		inPrepare := r.controller("prepare", succeed)
		inPrepare.Prepare = func(context.Context) { hang() }
		inKeys := r.controller("keys", succeed)
		inKeys.Keys = hang
		inPoll := r.controller("poll", succeed)
		inPoll.Poll = hang
		inPoll.PollInterval = second
		r.run(inPass, inPrepare, inKeys, inPoll, r.controller("other", succeed))

		for _, at := range []time.Duration{0, 10 * second} {
			r.at(at)
			for i := range 100 {
				r.change("r" + strconv.Itoa(i))
			}
			r.change("healthy")
		}
		r.at(time.Minute)
		r.expect("pass/r0", second)
		r.expect("pass/healthy", second, 11*second)
		r.expect("other/r0", second, 11*second)
	})
}

// A controller that changes its own link in each pass, as with an error text that differs each time, does not spin.
func TestOwnWritesCauseNoBusyLoop(t *testing.T) {
	for _, result := range []error{nil, errPass} {
		t.Run(fmt.Sprint(result), func(t *testing.T) {
			inRig(t, func(r *rig) {
				c := r.controller("c", func(_ context.Context, key string, _ int) (time.Duration, error) {
					if time.Since(r.began) < time.Minute {
						r.change(key)
					}
					return 0, result
				})
				c.Delay = 0
				c.Backoff = wait.Backoff{Min: 10 * ms, Max: time.Hour}
				c.WakeEndsBackoff = true
				r.run(c)
				r.change("r")
				r.at(time.Minute)
				if n := len(r.passesOf("c/r")); n < 100 || n > 135 {
					r.t.Errorf("%d passes in a minute, want about two a second", n)
				}

				// After a rest, the key answers quickly again.
				r.at(2 * time.Minute)
				r.change("r")
				r.at(2*time.Minute + minDelay)
				if passes := r.passesOf("c/r"); passes[len(passes)-1] != 2*time.Minute+minDelay {
					r.t.Errorf("the last pass is at %v", passes[len(passes)-1])
				}
			})
		})
	}
}

// Run ends the keys in all states, waits for a pass that is running, and begins no further one.
func TestStop(t *testing.T) {
	inRig(t, func(r *rig) {
		c := r.controller("c", func(ctx context.Context, key string, _ int) (time.Duration, error) {
			switch key {
			case "running":
				<-ctx.Done()
				time.Sleep(3 * second)
			case "failed":
				return 0, errPass
			}
			return time.Hour, nil
		})
		stop := r.run(c)
		for _, key := range []string{"running", "failed", "waiting"} {
			r.change(key)
		}
		r.at(1500 * ms)
		r.change("delayed")
		r.change("running")
		r.at(2 * second)
		stop()
		if got := time.Since(r.began); got != 5*second {
			r.t.Errorf("Run has returned at %v, want at the end of the last pass", got)
		}
		c.Wake("late")
		r.at(2 * time.Hour)
		for _, key := range []string{"running", "failed", "waiting"} {
			r.expect("c/"+key, second)
		}
		r.expect("c/delayed")
		r.expect("c/late")
	})
}

func TestIdleKeysCostNothing(t *testing.T) {
	inRig(t, func(r *rig) {
		const resources = 500
		before := runtime.NumGoroutine()
		r.run(r.controller("c", succeed))
		for i := range resources {
			r.change("r" + strconv.Itoa(i))
		}
		r.at(time.Hour)
		for i := range resources {
			r.expect("c/r"+strconv.Itoa(i), second)
		}
		if added := runtime.NumGoroutine() - before; added > 5 {
			r.t.Errorf("the idle runner has %d goroutines", added)
		}
	})
}
