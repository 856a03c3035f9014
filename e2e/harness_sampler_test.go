package e2e

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"mars/internal/sys/vfs"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
	"mars/logfile"
	"mars/symlinktree"
)

// sampleEvery is the interval of the samples.
const sampleEvery = 200 * time.Millisecond

// sampledNumbers lists the macros that the sampler reads.
var sampledNumbers = strings.Fields(`is-primary is-attach is-replay is-fetch is-sync is-consistent is-orphan is-split-brain todo-attach todo-fetch
	todo-replay todo-primary device-present device-opened alive-age replay-age sync-pos sync-size sync-rest replay-pos replay-rest fetch-pos fetch-rest
	fetch-size work-pos work-rest work-size occupied-size device-rate fetch-rate replay-rate sync-rate device-ops-rate replay-ops-rate
	replay-lognr fetch-lognr work-lognr role replstate diskstate`)

// observation is the state of the files and links of the nodes at one moment.
type observation struct {
	at      time.Time
	logs    int64 // bytes of log files on this node
	primary int64 // bytes of log files on the primary
	socket  bool  // the socket of the device exists
	behind  bool  // the full sync is incomplete
}

// sample is one output of marsadm, with the states right before and after it.
type sample struct {
	phase         string
	before, after observation
	values        map[string]string
}

func (s *sample) num(name string) int64 {
	f, err := strconv.ParseFloat(s.values[name], 64)
	if err != nil {
		return -1 << 60
	}
	return int64(f)
}

// sampler reads the views of a node through one long-running marsadm.
type sampler struct {
	t          testing.TB
	n, primary *Node
	cmd        *exec.Cmd
	wg         sync.WaitGroup

	mu      sync.Mutex
	phase   string
	samples []*sample
}

func startSampler(n, primary *Node) *sampler {
	n.t.Helper()
	s := &sampler{t: n.t, n: n, primary: primary, phase: "start"}
	var text strings.Builder
	for _, name := range sampledNumbers {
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
		n.t.Fatal(err)
	}
	s.wg.Add(1)
	go func() {
		defer s.wg.Done()
		s.read(out)
	}()
	n.t.Cleanup(s.stop)
	return s
}

// stop ends marsadm. It can be called twice.
func (s *sampler) stop() {
	if s.cmd == nil {
		return
	}
	_ = s.cmd.Process.Signal(os.Interrupt)
	s.wg.Wait()
	if err := s.cmd.Wait(); err != nil && s.cmd.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGINT {
		s.t.Errorf("marsadm --watch on %s: %v", s.n.Name, err)
	}
	s.cmd = nil
}

func (s *sampler) read(out io.Reader) {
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
		taken, err := symlinktree.ParseStamp(values["real-time"])
		if err != nil {
			s.t.Errorf("real-time: %v", err)
		}
		s.mu.Lock()
		if taken.Time().Sub(before.at) > sampleEvery/2 {
			s.samples = append(s.samples, &sample{s.phase, before, after, values})
		}
		s.mu.Unlock()
		before, values = after, map[string]string{}
	}
}

func (s *sampler) observe() observation {
	o := observation{logs: logBytes(s.n), primary: logBytes(s.primary), behind: behindSync(s.n), at: time.Now()}
	_, err := os.Stat(s.n.Socket("r0"))
	o.socket = err == nil
	return o
}

func logBytes(n *Node) (sum int64) {
	list, _ := filepath.Glob(filepath.Join(n.Root(), "resource-r0", "log-*"))
	for _, f := range list {
		if size, err := logLength(f); err == nil {
			sum += size
		}
	}
	return sum
}

// logLength returns the length of the log in a file. While a log is written, zeroes can follow its end.
func logLength(path string) (int64, error) {
	st, err := os.Lstat(path)
	if err != nil {
		return 0, err
	}
	if !st.Mode().IsRegular() {
		return 0, fmt.Errorf("%s is not a regular file", path)
	}
	return logfile.WrittenLength(vfs.OS, path, st.Size())
}

// enter begins a new phase.
func (s *sampler) enter(phase string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.phase = phase
}

// of returns the samples of a phase without the first one, part of which may belong to the previous phase.
func (s *sampler) of(phase string) []*sample {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []*sample
	for _, x := range s.samples {
		if x.phase == phase {
			out = append(out, x)
		}
	}
	return out[min(1, len(out)):]
}

// await waits for a number of samples in the present phase.
func (s *sampler) await(n int) {
	s.t.Helper()
	s.mu.Lock()
	phase := s.phase
	s.mu.Unlock()
	s.primary.t.Helper()
	testutil.WaitFor(s.t, waitLimit, fmt.Sprintf("%d samples of %q on %s", n, phase, s.n.Name), func() bool { return len(s.of(phase)) >= n })
}

// quiet is the time without any change after which all rates must be 0.
const quiet = 6 * time.Second

// judge checks all samples against the bounds that hold at any time.
func (s *sampler) judge() {
	s.t.Helper()
	s.mu.Lock()
	list := s.samples
	s.mu.Unlock()
	var moved struct {
		logs, primary, replay time.Time
		pos                   int64
	}
	bad := map[string]int{}
	complain := func(x *sample, what, format string, args ...any) {
		if bad[what]++; bad[what] <= 3 {
			s.t.Errorf("%s, %s at %s: %s: %s\n%v", s.n.Name, x.phase, x.after.at.Format("05.000"), what, fmt.Sprintf(format, args...), x.values)
		}
	}
	for _, x := range list {
		if len(x.values) < len(sampledNumbers) {
			complain(x, "values", "only %d of %d", len(x.values), len(sampledNumbers))
			continue
		}
		if x.before.logs != x.after.logs || moved.logs.IsZero() {
			moved.logs = x.after.at
		}
		if x.before.primary != x.after.primary || moved.primary.IsZero() {
			moved.primary = x.after.at
		}
		if p := x.num("replay-pos"); p != moved.pos || moved.replay.IsZero() {
			if p < moved.pos {
				complain(x, "replay-pos", "went back from %d", moved.pos)
			}
			moved.pos, moved.replay = p, x.after.at
		}
		// Replayed data reaches the disk only with the next writeback.
		if x.values["is-replay"] == "1" && x.num("replay-rest") > 0 {
			moved.replay = x.after.at
		}
		within := func(name string, lo, hi int64) {
			if v := x.num(name); v < lo || v > hi {
				complain(x, name, "%d is not between %d and %d", v, lo, hi)
			}
		}
		within("occupied-size", x.before.logs, x.after.logs)
		within("fetch-pos", x.before.logs, x.after.logs)
		within("fetch-size", x.before.logs, x.after.primary)
		within("replay-pos", 0, x.num("fetch-pos"))
		within("fetch-rest", x.num("fetch-size")-x.num("fetch-pos"), x.num("fetch-size")-x.num("fetch-pos"))
		within("replay-rest", x.num("fetch-pos")-x.num("replay-pos"), x.num("fetch-pos")-x.num("replay-pos"))
		within("work-rest", x.num("fetch-rest")+x.num("replay-rest"), x.num("fetch-rest")+x.num("replay-rest"))
		within("sync-rest", x.num("sync-size")-x.num("sync-pos"), x.num("sync-size")-x.num("sync-pos"))
		within("is-split-brain", 0, 0)
		// After kill -9 the socket and the links of marsd still exist.
		if x.before.socket == x.after.socket && x.phase != "killed" && x.phase != "start again" {
			within("device-present", int64(b2i(x.after.socket)), int64(b2i(x.after.socket)))
		}
		for _, r := range []struct {
			name string
			last time.Time
		}{{"fetch-rate", moved.logs}, {"replay-rate", moved.replay}, {"device-rate", moved.primary}, {"replay-ops-rate", moved.replay}} {
			// marsd publishes new rates only after it has attached its disk.
			if x.before.at.Sub(r.last) > quiet && !(x.phase == "start again" && x.values["is-attach"] == "0") {
				within(r.name, 0, 0)
			}
		}
	}
	for what, n := range bad {
		if n > 3 {
			s.t.Errorf("%s: %s was wrong %d times of %d", s.n.Name, what, n, len(list))
		}
	}
}

func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}

// stale checks the reported age of data that was last updated at since.
func (x *sample) stale(t testing.TB, name string, since time.Time) {
	t.Helper()
	lo, hi := x.before.at.Sub(since).Seconds()-1, x.after.at.Sub(since).Seconds()+3
	if v := float64(x.num(name)); v < lo || v > hi {
		t.Errorf("%s: %s is %v, want %.1f to %.1f", x.phase, name, v, lo, hi)
	}
}

// checkPrefix compares a disk, initially zero, with the logs on the node. Outside the dirty zone it must match the log
// up to the replay position.
func checkPrefix(t testing.TB, n *Node, disk string) {
	t.Helper()
	pos, err := symlinktree.ParseReplay(n.Res("replay-" + n.Name))
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(disk)
	if err != nil {
		t.Fatal(err)
	}
	want, mixed := make([]byte, len(got)), make([]bool, len(got)/512)
	dir := filepath.Join(n.Root(), "resource-r0")
	list, err := logfile.List(vfs.OS, dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range list {
		if l.Name.Seq > pos.Seq {
			break
		}
		f, err := os.Open(filepath.Join(dir, l.Name.String()))
		if err != nil {
			t.Fatal(err)
		}
		end := l.Size
		if l.Name.Seq == pos.Seq {
			end = pos.Min + pos.Len
		}
		r := logfile.NewReader(f, l.Size, l.Name, logfile.ReaderOptions{End: end})
		for {
			rec, err := r.Next(context.Background())
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				t.Fatalf("%s of %s: %v", l.Name, n.Name, err)
			}
			if rec.Code == logfile.CodeLineage || rec.Code == logfile.CodeMark {
				continue
			}
			data := rec.Data
			if rec.Code == logfile.CodeDiscard || rec.Code == logfile.CodeZeroes {
				length, err := logfile.ParseRangePayload(rec.Data)
				if err != nil {
					t.Fatal(err)
				}
				data = make([]byte, length)
			}
			if l.Name.Seq == pos.Seq && rec.End() > pos.Min {
				for b := rec.Pos / 512; b*512 < rec.Pos+int64(len(data)); b++ {
					mixed[b] = true
				}
				continue
			}
			copy(want[rec.Pos:], data)
		}
		f.Close()
	}
	different := 0
	for b := range mixed {
		if !mixed[b] && !bytes.Equal(got[b*512:b*512+512], want[b*512:b*512+512]) {
			different++
		}
	}
	if different > 0 {
		t.Errorf("%s: %d of %d sectors differ from the log up to %s", n.Name, different, len(mixed), pos)
	}
	if zone := len(mixed) - len(slices.DeleteFunc(mixed, func(b bool) bool { return b })); pos.Len == 0 && zone > 0 {
		t.Errorf("%d sectors are in the dirty zone, which the replay link calls empty", zone)
	}
}

// TestSampler: while the secondary is paused, isolated and killed, the views are sampled every 200 ms and must match
// the files and links of the nodes.
func TestSampler(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := NewCluster(t, 2, WithNetwork(), WithArgs("--alive-window", "3s"))
	a, b := c.Nodes[0], c.Nodes[1]
	image, disks := replicate(a, b, 16*mib)
	sa, sb := startSampler(a, a), startSampler(b, a)
	both := func(f func(s *sampler)) { f(sa); f(sb) }

	// During the load the rates are above 0.
	l := startLoad(a, image)
	both(func(s *sampler) { s.enter("load") })
	l.more(a, 400)
	both(func(s *sampler) { s.await(15) })
	busy := 0
	for _, x := range sa.of("load") {
		busy += b2i(x.num("device-rate") > 0)
	}
	if n := len(sa.of("load")); busy < n/3 {
		t.Errorf("only %d of %d samples have a device rate above 0, want a third", busy, n)
	}

	// Paused replay: the disk stays at a prefix of the log, and the views report that.
	b.Adm("pause-replay", "r0")
	b.Adm("wait-resource", "r0", "is-replay-off")
	sb.enter("paused")
	sb.await(10)
	checkPrefix(t, b, disks[b])
	for _, x := range sb.of("paused") {
		if x.values["is-replay"] != "0" || x.values["todo-replay"] != "0" || x.values["is-consistent"] != "1" || x.values["replstate"] != "PausedReplay" {
			t.Errorf("replay is paused, but a sample has %v", x.values)
		}
	}
	if first, last := ends(sb.of("paused")); first.num("replay-pos") != last.num("replay-pos") || last.num("fetch-pos") <= first.num("fetch-pos") {
		t.Errorf("replay is paused: the replay position went from %d to %d, want no change; the fetch position from %d to %d, want an increase", first.num("replay-pos"), last.num("replay-pos"), first.num("fetch-pos"), last.num("fetch-pos"))
	}
	sb.enter("resumed")
	b.Adm("resume-replay", "r0")
	b.WaitFor("reports that replay runs", func() bool { _, x := ends(sb.of("resumed")); return x != nil && x.values["is-replay"] == "1" })

	// Isolated: the reported ages grow, and the primary counts as unreachable after the window.
	c.Isolate(b)
	cut := time.Now()
	sb.enter("cut")
	b.WaitFor("reports the primary as unreachable", func() bool {
		_, x := ends(sb.of("cut"))
		return x != nil && x.values["replstate"] == "PrimaryUnreachable"
	})
	sb.await(25)
	for _, x := range sb.of("cut") {
		x.stale(t, "primary-age", cut)
		if since := x.before.at.Sub(cut); x.values["primary-alive"] == "1" && since > 5*time.Second {
			t.Errorf("isolated for %s, but the primary still counts as alive", since)
		}
	}
	c.Heal()
	sb.enter("healed")
	b.WaitFor("reports the primary as alive", func() bool { _, x := ends(sb.of("healed")); return x != nil && x.values["primary-alive"] == "1" })

	// Killed: the disk is a prefix of the log outside the dirty zone, and the views no longer report activity.
	b.Kill()
	killed := time.Now()
	sb.enter("killed")
	checkPrefix(t, b, disks[b])
	testutil.WaitFor(t, waitLimit, "b is reported as unresponsive", func() bool { _, x := ends(sb.of("killed")); return x != nil && x.values["replstate"] == "UnResponsive" })
	sb.await(20)
	pos, err := symlinktree.ParseReplay(b.Res("replay-" + b.Name))
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range sb.of("killed") {
		x.stale(t, "alive-age", killed)
		if x.before.at.Sub(killed) > 5*time.Second && (x.values["is-consistent"] == "1") != (pos.Len == 0) {
			t.Errorf("killed at position %s: is-consistent is %s, want 1 only without a dirty zone", pos, x.values["is-consistent"])
		}
		for _, r := range []string{"fetch-rate", "replay-rate", "sync-rate"} {
			if x.before.at.Sub(killed) > 5*time.Second && x.num(r) != 0 {
				t.Errorf("killed: %s is %s, want 0", r, x.values[r])
			}
		}
	}
	sb.enter("start again")
	b.Start()
	b.WaitFor("reports that replay runs", func() bool { _, x := ends(sb.of("start again")); return x != nil && x.values["is-replay"] == "1" })

	// Idle: the secondary has everything, and all rates fall to 0.
	l.finish()
	Settle(a, b)
	both(func(s *sampler) { s.enter("quiet") })
	testutil.WaitFor(t, waitLimit, "rates fall to zero", func() bool { return allZero(sa) && allZero(sb) })
	both(func(s *sampler) { s.enter("still quiet"); s.await(5) })
	for _, x := range sb.of("still quiet") {
		if x.values["diskstate"] != "UpToDate" || x.num("work-rest") != 0 || x.values["is-consistent"] != "1" || x.num("work-size") != x.after.primary {
			t.Errorf("without a load a sample has %v; want UpToDate, consistent, no rest, and the primary's %d bytes of log", x.values, x.after.primary)
		}
	}
	both(func(s *sampler) { s.stop(); s.judge() })
	equalDisks(t, image, a, disks)
}

// allZero reports whether all rates in the latest sample are 0.
func allZero(s *sampler) bool {
	_, x := ends(s.of("quiet"))
	if x == nil {
		return false
	}
	for _, r := range []string{"device-rate", "fetch-rate", "replay-rate", "sync-rate", "device-ops-rate", "replay-ops-rate"} {
		if x.num(r) != 0 {
			return false
		}
	}
	return true
}

// ends returns the first and the last sample, or nil if there is none.
func ends(list []*sample) (first, last *sample) {
	if len(list) == 0 {
		return nil, nil
	}
	return list[0], list[len(list)-1]
}

// errorProbe counts calls of Errorf instead of failing the test.
type errorProbe struct {
	testing.TB
	n int
}

func (p *errorProbe) Errorf(string, ...any) { p.n++ }
func (p *errorProbe) Helper()               {}

// TestSamplerSeesLies is the negative control of judge: it accepts consistent samples and rejects a sample with one
// wrong number.
func TestSamplerSeesLies(t *testing.T) {
	t.Parallel()
	sound := func() *sample {
		x := &sample{phase: "x", values: map[string]string{}}
		x.before = observation{at: time.Unix(100, 0), logs: 50, primary: 80}
		x.after = x.before
		x.after.at = time.Unix(101, 0)
		for _, name := range sampledNumbers {
			x.values[name] = "0"
		}
		for name, v := range map[string]string{"occupied-size": "50", "fetch-pos": "50", "fetch-size": "80", "fetch-rest": "30", "replay-pos": "40", "replay-rest": "10", "work-rest": "40"} {
			x.values[name] = v
		}
		return x
	}
	judge := func(change map[string]string) int {
		first, last := sound(), sound()
		last.before.at, last.after.at = time.Unix(200, 0), time.Unix(201, 0)
		for k, v := range change {
			last.values[k] = v
		}
		p := &errorProbe{TB: t}
		(&sampler{t: p, n: &Node{Node: realnode.Node{Name: "x"}}, samples: []*sample{first, last}}).judge()
		return p.n
	}
	if n := judge(nil); n != 0 {
		t.Errorf("judge reports %d errors in correct samples", n)
	}
	for name, lie := range map[string]string{"occupied-size": "51", "fetch-pos": "49", "fetch-size": "81", "replay-pos": "39", "fetch-rest": "29", "replay-rest": "11",
		"work-rest": "41", "sync-rest": "1", "is-split-brain": "1", "device-present": "1", "fetch-rate": "1", "replay-rate": "1", "device-rate": "1"} {
		if judge(map[string]string{name: lie}) == 0 {
			t.Errorf("judge accepts the wrong value %s = %s", name, lie)
		}
	}
}
