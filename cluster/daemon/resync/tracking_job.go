package resync

import (
	"context"
	"time"

	"mars/cluster/model/history"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/sys/lists"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// trackingJob executes one action in the background. apply and err are valid when done is closed.
type trackingJob struct {
	action plan.Action
	cancel context.CancelFunc
	done   chan struct{}
	apply  func() // stores the result in the goroutine of the worker; can be nil
	err    error
}

func (c *Tracking) start(a plan.Action, run func(context.Context, *device.Engine) (apply func(), err error)) {
	eng := c.r.Engine()
	ctx, cancel := context.WithCancel(context.Background())
	j := &trackingJob{action: a, cancel: cancel, done: make(chan struct{})}
	c.job = j
	go func() {
		defer c.r.Wake()
		defer close(j.done)
		defer cancel()
		j.apply, j.err = run(ctx, eng)
	}()
}

// finishJob takes the result of a job that has ended.
func (c *Tracking) finishJob() {
	j := c.job
	if j == nil {
		return
	}
	select {
	case <-j.done:
	default:
		return
	}
	c.job = nil
	c.failed = j.err != nil
	if c.failed {
		c.r.Log.Warn("the dirty bitmap is not exact, so a resync can compare more than has changed",
			logkey.Action, j.action.String(), logkey.Err, j.err)
		c.cfg.Retry.Fail(j.err.Error(), c.r.Wake)
		return
	}
	c.cfg.Retry.OK()
	if j.apply != nil {
		j.apply()
	}
}

// The engine enters a log shortly before its links are published, so extend looks for them several times.
const (
	linkTries = 20
	linkPause = 10 * time.Millisecond
)

// extend adds the logs from first on to the dirty bitmap.
func (c *Tracking) extend(ctx context.Context, eng *device.Engine, first logfile.Name) error {
	return eng.RecordFrom(ctx, first.Seq, func(last logfile.Name) ([]device.LogPart, error) {
		for try := 1; ; try++ {
			logs, err := c.r.History().Since(c.r.Node, last, logfile.Position{Log: first})
			if err == nil {
				return lists.Map(logs, func(s history.Stretch) device.LogPart { return device.LogPart{Name: s.Log, To: s.To} }), nil
			}
			if try == linkTries || wait.Sleep(ctx, linkPause) != nil {
				return nil, err
			}
		}
	})
}

// measurement tells how many bytes have changed since the positions of members.
type measurement struct {
	changed map[string]int64
	disk    logfile.Position // of this node at that time
	next    time.Time        // no other one is due before
}

// measurePause is the pause after a measurement, in multiples of its duration: writeback waits while the dirty bitmap
// is read.
const measurePause = 200

func (m *measurement) isDue(eng *device.Engine) bool {
	return len(m.changed) > 0 && !time.Now().Before(m.next) && eng.Status().Applied != m.disk
}

func (c *Tracking) measure(eng *device.Engine, firstLogs plan.MeasureAbsence) (apply func(), err error) {
	began := time.Now()
	m := measurement{changed: map[string]int64{}, disk: eng.Status().Applied}
	for member, first := range firstLogs {
		m.changed[member], err = eng.RecordedBytes(first)
		if err != nil {
			return nil, err
		}
	}
	m.next = time.Now().Add(max(c.cfg.Scan, measurePause*time.Since(began)))
	return func() { c.measured = m }, nil
}
