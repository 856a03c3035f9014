//go:build e2e

// Package sampling compares the views of marsadm with the files of a node while a test runs.
package sampling

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/e2e/internal/scenario"
	"mars/internal/format/logrecord"
	"mars/internal/format/value"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// sampleEvery is the interval of the samples.
const sampleEvery = 200 * time.Millisecond

// SampledNumbers lists the macros that the sampler reads.
var SampledNumbers = strings.Fields(`is-primary is-attach is-replay is-fetch is-sync is-consistent is-orphan is-split-brain todo-attach todo-fetch
	todo-replay todo-primary device-present device-opened alive-age replay-age sync-pos sync-size sync-rest replay-pos replay-rest fetch-pos fetch-rest
	fetch-size work-pos work-rest work-size occupied-size device-rate fetch-rate replay-rate sync-rate device-ops-rate replay-ops-rate
	replay-lognr fetch-lognr work-lognr role replstate diskstate`)

// Observation is the state of the files and links of the nodes at one moment.
type Observation struct {
	At      time.Time
	Logs    int64 // bytes of log files on this node
	files   int64 // the same with zeroes at their ends: a copy that ends inside a record can end with zeroes of its payload
	Primary int64 // bytes of log files on the primary
	socket  bool  // the socket of the device exists
	Behind  bool  // the full sync is incomplete
}

// Sample is one output of marsadm, with the states right before and after it.
type Sample struct {
	Phase         string
	Before, After Observation
	Values        map[string]string
}

// Num returns a value as a number, which is far below 0 if the value is none.
func (s *Sample) Num(name string) int64 {
	f, err := strconv.ParseFloat(s.Values[name], 64)
	if err != nil {
		return -1 << 60
	}
	return int64(f)
}

// Sampler reads the views of a node through one long-running marsadm.
type Sampler struct {
	T          testing.TB
	N, primary *rig.Node
	cmd        *exec.Cmd
	wg         sync.WaitGroup

	mu      sync.Mutex
	phase   string
	Samples []*Sample
}

// Start samples the views of n until Stop is called.
func Start(n, primary *rig.Node) *Sampler {
	n.T.Helper()
	s := &Sampler{T: n.T, N: n, primary: primary, phase: "start"}
	var text strings.Builder
	for _, name := range SampledNumbers {
		fmt.Fprintf(&text, `%s=%%%s{}\n`, name, name)
	}
	// The state of the primary as this node knows it.
	fmt.Fprintf(&text, `primary-age=%%alive-age{%s}\nprimary-alive=%%is-alive{%s}\nreal-time=%%real-time{}\nend\n`, primary.Name, primary.Name)
	s.cmd = n.Marsadm(context.Background(), "view", "r0", "--window=3", fmt.Sprintf("--watch=%.3f", sampleEvery.Seconds()), "--macro="+text.String())
	var errs bytes.Buffer
	s.cmd.Stderr = &errs
	out, err := s.cmd.StdoutPipe()
	if err == nil {
		err = realnode.Spawn(s.cmd)
	}
	if err != nil {
		n.T.Fatal(err)
	}
	s.wg.Go(func() {
		s.read(out)
	})
	n.T.Cleanup(s.Stop)
	return s
}

// Stop ends marsadm. It can be called twice.
func (s *Sampler) Stop() {
	if s.cmd == nil {
		return
	}
	_ = s.cmd.Process.Signal(os.Interrupt)
	s.wg.Wait()
	if err := s.cmd.Wait(); err != nil && s.cmd.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGINT {
		s.T.Errorf("marsadm --watch on %s: %v", s.N.Name, err)
	}
	s.cmd = nil
}

func (s *Sampler) read(out io.Reader) {
	before := s.observe()
	values := map[string]string{}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		line := lines.Text()
		if name, value, ok := strings.Cut(line, "="); ok {
			values[name] = value
		}
		if line != "end" {
			continue
		}
		after := s.observe()
		// Ignore an output that is older than the observation before it, which happens when this process was not
		// scheduled.
		taken, err := value.ParseStamp(values["real-time"])
		if err != nil {
			s.T.Errorf("real-time: %v", err)
		}
		s.mu.Lock()
		if taken.Time().Sub(before.At) > sampleEvery/2 {
			s.Samples = append(s.Samples, &Sample{s.phase, before, after, values})
		}
		s.mu.Unlock()
		before, values = after, map[string]string{}
	}
}

func (s *Sampler) observe() Observation {
	o := Observation{Logs: rig.LogBytes(s.N), Primary: rig.LogBytes(s.primary), Behind: scenario.BehindSync(s.N), At: time.Now()}
	for _, file := range rig.LogFiles(s.N, "") {
		if info, err := os.Stat(file); err == nil && s.N != s.primary {
			o.files += info.Size()
		}
	}
	_, err := os.Stat(s.N.Socket("r0"))
	o.socket = err == nil
	return o
}

// Enter begins a new phase.
func (s *Sampler) Enter(phase string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.phase = phase
}

// Of returns the samples of a phase without the first one, part of which may belong to the previous phase.
func (s *Sampler) Of(phase string) []*Sample {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []*Sample
	for _, x := range s.Samples {
		if x.Phase == phase {
			out = append(out, x)
		}
	}
	return out[min(1, len(out)):]
}

// Await waits for a number of samples in the present phase.
func (s *Sampler) Await(n int) {
	s.T.Helper()
	s.mu.Lock()
	phase := s.phase
	s.mu.Unlock()
	s.primary.T.Helper()
	testutil.WaitFor(s.T, rig.WaitLimit, fmt.Sprintf("%d samples of %q on %s", n, phase, s.N.Name), func() bool { return len(s.Of(phase)) >= n })
}

// quiet is the time without any change after which all rates must be 0.
const quiet = 6 * time.Second

// Judge checks all samples against the bounds that hold at any time.
func (s *Sampler) Judge() {
	s.T.Helper()
	s.mu.Lock()
	list := s.Samples
	s.mu.Unlock()
	var moved struct {
		logs, primary, replay time.Time
		pos                   int64
	}
	bad := map[string]int{}
	complain := func(x *Sample, what, format string, args ...any) {
		bad[what]++
		if bad[what] <= 3 {
			s.T.Errorf("%s, %s at %s: %s: %s\n%v", s.N.Name, x.Phase, x.After.At.Format("05.000"), what, fmt.Sprintf(format, args...), x.Values)
		}
	}
	for _, x := range list {
		if len(x.Values) < len(SampledNumbers) {
			complain(x, "values", "only %d of %d", len(x.Values), len(SampledNumbers))
			continue
		}
		if x.Before.Logs != x.After.Logs || moved.logs.IsZero() {
			moved.logs = x.After.At
		}
		if x.Before.Primary != x.After.Primary || moved.primary.IsZero() {
			moved.primary = x.After.At
		}
		if p := x.Num("replay-pos"); p != moved.pos || moved.replay.IsZero() {
			if p < moved.pos {
				complain(x, "replay-pos", "went back from %d", moved.pos)
			}
			moved.pos, moved.replay = p, x.After.At
		}
		// Replayed data reaches the disk only with the next writeback.
		if x.Values["is-replay"] == "1" && x.Num("replay-rest") > 0 {
			moved.replay = x.After.At
		}
		within := func(name string, lo, hi int64) {
			if v := x.Num(name); v < lo || v > hi {
				complain(x, name, "%d is not between %d and %d", v, lo, hi)
			}
		}
		restarts := x.Phase == "killed" || x.Phase == "start again"
		shortest, longest := x.Before.Logs, max(x.After.Logs, x.After.files)
		if restarts { // marsd removes an unfinished record, before or after the sample
			shortest -= logrecord.MaxTotal
			longest = max(longest, x.Before.files)
		}
		within("occupied-size", shortest, longest)
		within("fetch-pos", shortest, longest)
		within("fetch-size", shortest, x.After.Primary)
		within("replay-pos", 0, x.Num("fetch-pos"))
		within("fetch-rest", x.Num("fetch-size")-x.Num("fetch-pos"), x.Num("fetch-size")-x.Num("fetch-pos"))
		within("replay-rest", x.Num("fetch-pos")-x.Num("replay-pos"), x.Num("fetch-pos")-x.Num("replay-pos"))
		within("work-rest", x.Num("fetch-rest")+x.Num("replay-rest"), x.Num("fetch-rest")+x.Num("replay-rest"))
		within("sync-rest", x.Num("sync-size")-x.Num("sync-pos"), x.Num("sync-size")-x.Num("sync-pos"))
		within("is-split-brain", 0, 0)
		// After kill -9 the socket and the links of marsd still exist.
		if x.Before.socket == x.After.socket && !restarts {
			within("device-present", int64(B2i(x.After.socket)), int64(B2i(x.After.socket)))
		}
		for _, r := range []struct {
			name string
			last time.Time
		}{{"fetch-rate", moved.logs}, {"replay-rate", moved.replay}, {"device-rate", moved.primary}, {"replay-ops-rate", moved.replay}} {
			// marsd publishes new rates only after it has attached its disk.
			if x.Before.At.Sub(r.last) > quiet && !(x.Phase == "start again" && x.Values["is-attach"] == "0") {
				within(r.name, 0, 0)
			}
		}
	}
	for what, n := range bad {
		if n > 3 {
			s.T.Errorf("%s: %s was wrong %d times of %d", s.N.Name, what, n, len(list))
		}
	}
}

// B2i returns 1 for true and 0 for false.
func B2i(b bool) int {
	if b {
		return 1
	}
	return 0
}

// Stale checks the reported age of data that was last updated at since.
func (x *Sample) Stale(t testing.TB, name string, since time.Time) {
	t.Helper()
	lo, hi := x.Before.At.Sub(since).Seconds()-1, x.After.At.Sub(since).Seconds()+3
	if v := float64(x.Num(name)); v < lo || v > hi {
		t.Errorf("%s: %s is %v, want %.1f to %.1f", x.Phase, name, v, lo, hi)
	}
}
