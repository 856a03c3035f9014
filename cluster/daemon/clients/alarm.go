package clients

import "time"

// alarm wakes the worker of the resource for the next thing that only time changes. Each round sets it again.
type alarm struct {
	wake  func()
	timer *time.Timer
	due   time.Time
}

// wakeIn wakes the worker after a duration, unless the alarm is set to an earlier time.
func (a *alarm) wakeIn(d time.Duration) {
	now := time.Now()
	due := now.Add(d)
	if a.due.After(now) && a.due.Before(due) {
		return
	}
	a.due = due
	if a.timer == nil {
		a.timer = time.AfterFunc(d, a.wake)
	} else {
		a.timer.Reset(d)
	}
}
