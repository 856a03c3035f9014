package shutdown

import (
	"context"
	"io"
	"maps"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/sys/linux"
)

// model is a machine with a stack of layers, and a process on top of it.
type model struct {
	running    bool           // there is no shutdown
	unitsStop  time.Duration  // how long other units need
	layers     []string       // from the bottom; "mount", "loop" or another mapping
	endsBy     syscall.Signal // of the process; 0: there is none
	endsItself bool           // the process ends with the other units
	elsewhere  bool           // the process uses another device, so it keeps no layer busy

	began  time.Time
	events map[string]time.Duration // when each has happened first
}

func (m *model) note(event string) {
	if _, known := m.events[event]; !known {
		m.events[event] = time.Since(m.began).Truncate(5 * time.Second)
	}
}

func (m *model) search() (s stack) {
	if m.endsItself && time.Since(m.began) >= m.unitsStop {
		m.endsBy = 0
	}
	if m.endsBy != 0 {
		s.processes = []linux.Process{{PID: 7}}
	}
	for _, name := range m.layers {
		remove := func(context.Context) error { return m.remove(name) }
		s.layers = append(s.layers, layer{name: name, isMapping: name != "mount", remove: remove})
	}
	return s
}

func (m *model) remove(name string) error {
	top := len(m.layers) - 1
	switch {
	case (m.endsBy == 0 || m.elsewhere) && m.layers[top] == name:
		m.layers = m.layers[:top]
		m.note(name)
	case name != "loop":
		return syscall.EBUSY
	}
	return nil
}

func (m *model) shutsDown(context.Context) bool       { return !m.running }
func (m *model) stopsOtherUnits(context.Context) bool { return time.Since(m.began) < m.unitsStop }
func (m *model) flush()                               { m.note("flush") }

func (m *model) signal(_ int, sig syscall.Signal) {
	if slices.Contains([]syscall.Signal{syscall.SIGTERM, syscall.SIGKILL}, sig) {
		m.note(sig.String())
	}
	if sig == m.endsBy {
		m.endsBy = 0
	}
}

func TestRelease(t *testing.T) {
	type events = map[string]time.Duration
	const slow = 10 * time.Minute
	const never = syscall.SIGUSR1
	mounted := []string{"luks", "mount"}
	for name, c := range map[string]struct {
		model
		want events
	}{
		"unused mappings wait for no unit":    {model{unitsStop: slow, layers: []string{"luks", "lvm"}}, events{"lvm": 0, "luks": 0}},
		"a unit can still need an idle mount": {model{unitsStop: slow, layers: mounted}, events{"mount": slow, "luks": slow}},
		"a slow unit gets no signal": {
			model{unitsStop: slow, layers: mounted, endsBy: syscall.SIGTERM, endsItself: true}, events{"mount": slow, "luks": slow}},
		"a unit without an end": {model{unitsStop: time.Hour, endsBy: syscall.SIGTERM}, events{"terminated": unitsTimeout}},
		"a stray process":       {model{layers: mounted, endsBy: syscall.SIGTERM}, events{"terminated": 0, "mount": 0, "luks": 0}},
		"it ignores SIGTERM": {
			model{layers: mounted, endsBy: syscall.SIGKILL}, events{"terminated": 0, "killed": killAfter, "mount": killAfter, "luks": killAfter}},
		"a process can still need an idle mount": {
			model{layers: mounted, endsBy: syscall.SIGKILL, elsewhere: true},
			events{"terminated": 0, "killed": killAfter, "mount": killAfter, "luks": killAfter}},
		"a busy loop device stays": {
			model{layers: []string{"loop"}, endsBy: never}, events{"terminated": 0, "killed": killAfter, "flush": killAfter + giveUpAfter}},
		"no signal without a shutdown": {model{running: true, layers: mounted, endsBy: syscall.SIGTERM}, events{"flush": giveUpAfter}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c.began = time.Now()
				c.events = events{}
				lastAlive := c.began
				err := releaseOn(t.Context(), &c.model, io.Discard, func() {
					if silence := time.Since(lastAlive); silence > time.Minute {
						t.Errorf("systemd has had no report for %v", silence)
					}
					lastAlive = time.Now()
				})
				if !maps.Equal(c.events, c.want) || (err == nil) != c.search().empty() {
					t.Errorf("got %v and the error %v, want %v", c.events, err, c.want)
				}
			})
		})
	}
}

func TestRunningStops(t *testing.T) {
	const jobs = `112 marsd.service     stop  running
131 db.service        stop  running
140 dev-nbd0.device   stop  running
118 mars.mount        stop  waiting
97  plymouth.service  start running
`
	if got := runningStops(jobs); got != 2 {
		t.Errorf("%d units stop, want marsd and db", got)
	}
}
