package device

import (
	"errors"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/logfile"
)

// flushCondition stands for the standbys and the lease of automatic failover.
type flushCondition struct {
	engine         *Engine
	holds, deposed atomic.Bool
}

func (c *flushCondition) allowed(logfile.Position) (bool, error) {
	if c.deposed.Load() {
		return false, syscall.ESHUTDOWN
	}
	return c.holds.Load(), nil
}

func (c *flushCondition) set(holds bool) {
	c.holds.Store(holds)
	Backend{c.engine}.RecheckFlushes()
}

// flushing starts a FLUSH under the condition. The channel receives its result.
func (c *flushCondition) flushing() <-chan error {
	result := make(chan error, 1)
	Backend{c.engine}.SyncWhen(c.allowed, func(err error) { result <- err })
	return result
}

// A FLUSH stays unanswered while the members and its condition replace each other.
func TestConfirmChangesUnderWaitingFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, more := confirmWorld(t, Confirm{Members: 1})
		defer w.e.Close()
		c := flushCondition{engine: w.e}
		c.set(true)
		end := more()
		f := c.flushing()
		isWaiting(t, f, "a FLUSH whose data no member has")

		c.set(false)
		w.e.SetConfirm(Confirm{})
		isWaiting(t, f, "a FLUSH whose condition has replaced the members")
		isAnswered(t, flushing(w.e), "a later FLUSH without a condition")
		if s := w.e.Status().Confirm; s.Waiting != 1 || s.Oldest.IsZero() {
			t.Errorf("status %+v, want one waiting request", s)
		}

		w.e.SetConfirm(Confirm{Members: 1})
		c.set(true)
		isWaiting(t, f, "a FLUSH whose condition the members have replaced")
		must(t, w.e.Received("b", end))
		isAnswered(t, f, "a FLUSH whose data a member has")
	})
}

func TestConfirmFailsFlushWithCondition(t *testing.T) {
	for name, event := range map[string]func(*flushCondition){
		"the engine closes": func(c *flushCondition) { c.engine.Close() },
		"the node is deposed": func(c *flushCondition) {
			c.deposed.Store(true)
			c.set(false)
		},
		"the condition ends after a takeover": func(c *flushCondition) {
			c.engine.RefuseConfirm(syscall.ESHUTDOWN)
			c.engine.SetConfirm(Confirm{Members: 1})
			c.set(true)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, more := confirmWorld(t, Confirm{})
			defer w.e.Close()
			c := flushCondition{engine: w.e}
			more()
			f := c.flushing()
			isWaiting(t, f, "a FLUSH whose condition does not hold")
			event(&c)
			synctest.Wait()
			if len(f) == 0 || !errors.Is(<-f, syscall.ESHUTDOWN) {
				t.Errorf("%s, but the FLUSH does not fail with ESHUTDOWN", name)
			}
		})
	}
}

// The limit of mode near is that of the wait for members. It neither counts nor ends the wait for a condition.
func TestConfirmNearWithCondition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, more := confirmWorld(t, Confirm{Members: 1, Patience: time.Second})
		defer w.e.Close()
		c := flushCondition{engine: w.e}
		must(t, w.e.Received("b", more()))
		first := c.flushing()
		time.Sleep(time.Minute)
		if s := w.e.Status().Confirm; s.Degraded || s.Waiting != 0 {
			t.Errorf("status %+v, although the member has everything", s)
		}
		more()
		second := c.flushing()
		time.Sleep(time.Minute)
		isWaiting(t, first, "the first FLUSH")
		isWaiting(t, second, "the second FLUSH")
		c.set(true)
		isAnswered(t, first, "the first FLUSH")
		isAnswered(t, second, "the second FLUSH")
	})
}

func TestConfirmConditionWithoutDurability(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 64<<10, nil, func(c *EngineConfig) { c.Durability = DurabilityNone })
		w.primary()
		defer w.e.Close()
		c := flushCondition{engine: w.e}
		f := c.flushing()
		isWaiting(t, f, "a FLUSH whose condition does not hold")
		c.set(true)
		isAnswered(t, f, "a FLUSH whose condition holds")
	})
}
