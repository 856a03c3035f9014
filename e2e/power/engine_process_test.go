//go:build e2e

package power

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"mars/device/nbd"
	"mars/e2e/internal/rig"
	"mars/internal/storage/logtail"
	"mars/internal/sys/pagecache"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// engineVariable makes the test program the process of an engine. Its value is an engineOrder.
const engineVariable = "MARS_TEST_ENGINE"

// engineOrder says what the process of an engine does.
type engineOrder struct {
	Files engineFiles
	Load  *engineLoad
}

// progress is what the process of an engine has done and promised so far.
type progress struct {
	Rounds  int   // completed ones
	Stored  int64 // bytes of the log that survive a kill
	Durable int64 // bytes of the log that survive a power cut
	Zone    zone
	Held    bool // the log of the last completed round was in memory
	Usage   pagecache.Usage
}

// run lets a process carry out the order, and kills it at the end, or when proceed returns false. proceed gets each
// report but that of the end, and the step that has made the report waits until it calls release.
func (o engineOrder) run(t *testing.T, proceed func(p progress, release func()) bool) (reports []progress) {
	t.Helper()
	order, err := json.Marshal(o)
	must(t, err)
	fromEngine, toTest, err := os.Pipe()
	must(t, err)
	defer fromEngine.Close()
	var output bytes.Buffer
	limit := testutil.Extended(2 * recoverLimit)
	cmd := exec.Command("/proc/self/exe", "-test.run=^TestEngineKilled$", "-test.timeout="+limit.String())
	cmd.Env = append(os.Environ(), engineVariable+"="+string(order), "GORACE=halt_on_error=1")
	cmd.ExtraFiles = []*os.File{toTest}
	cmd.Stdout = &output
	cmd.Stderr = &output
	answers, err := cmd.StdinPipe()
	must(t, err)
	must(t, errors.Join(realnode.Spawn(cmd), toTest.Close()))
	release := func() { fmt.Fprintln(answers) }
	decoder := json.NewDecoder(fromEngine)
	for {
		var p progress
		if err = decoder.Decode(&p); err != nil {
			break
		}
		reports = append(reports, p)
		if p.Rounds == len(o.Load.RoundEnds) || !proceed(p, release) {
			break
		}
	}
	ended := errors.Join(cmd.Process.Kill(), cmd.Wait())
	if err != nil {
		t.Fatalf("read the report of the engine: %v (%v)\n%s", err, ended, &output)
	}
	return reports
}

// engineProcess carries out an engineOrder.
type engineProcess struct {
	*engine
	engineOrder
	t *testing.T

	mu      sync.Mutex
	now     progress
	reports *json.Encoder
}

// beEngine is the process of an engine. Its time stands still during I/O, so that the disk counts as fast and the log as
// busy on any machine.
func beEngine(t *testing.T, order string) {
	synctest.Test(t, func(t *testing.T) {
		p := &engineProcess{t: t, reports: json.NewEncoder(os.NewFile(3, "reports"))}
		must(t, json.Unmarshal([]byte(order), &p.engineOrder))
		budget := pagecache.New(pagecache.MinLimit)
		p.engine = p.Files.open(t, zone{}, budget, func(z zone) { p.report(func() { p.now.Zone = z }) })
		appendRound := p.begin()
		for round, end := range p.Load.RoundEnds {
			dropCleanPages(t, p.Files.Disk)
			appendRound(round)
			held := len(p.chain.Tail().Held(engineLog)) > 0
			p.syncOtherFile(round)
			p.syncLog()
			p.report(func() { p.now.Durable = end })
			synctest.Wait() // for replay
			must(t, p.WriteBack(t.Context()))
			p.report(func() {
				p.now.Rounds++
				p.now.Held = held
				p.now.Usage = pagecache.UsageOf(budget)
			})
		}
	})
}

// report changes the progress, and waits until the test has taken note of it.
func (p *engineProcess) report(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	must(p.t, p.reports.Encode(p.now))
	_, err := os.Stdin.Read(make([]byte, 1))
	must(p.t, err)
}

func (p *engineProcess) reportStored(end int64) { p.report(func() { p.now.Stored = end }) }

// begin gives the engine its role, and returns the function that appends a round to its log.
func (p *engineProcess) begin() func(round int) {
	if p.Files.Host == primaryHost {
		p.becomePrimary(p.t)
		rounds := drawRounds(p.Load.Seed)
		return func(round int) { p.submit(rounds[round]) }
	}
	must(p.t, p.chain.AppendRaw(engineLog, 0, nil))
	must(p.t, p.SetReplay(p.t.Context(), true))
	source := rig.ReadFile(p.t, p.Load.Log)
	return func(round int) { p.fetch(source[:p.Load.RoundEnds[round]]) }
}

func (p *engineProcess) submit(ops []nbd.Op) {
	for group := range slices.Chunk(ops, 100) {
		for _, op := range group {
			must(p.t, p.Submit([]nbd.Op{op}))
		}
		p.reportStored(p.logEnd())
	}
}

// fetch appends what the copy lacks of source, in pieces that end inside records and pages.
func (p *engineProcess) fetch(source []byte) {
	off, err := p.chain.Size(engineLog)
	must(p.t, err)
	intake := p.chain.Tail().NewIntake(logtail.IntakeConfig{
		Log:    engineLog,
		Append: p.chain.AppendRaw,
		Urgent: func(int64) bool { return false },
		Stored: p.reportStored,
		Failed: func(error) {},
	})
	for piece := range slices.Chunk(source[off:], 500_001) {
		must(p.t, intake.Add(off, piece))
		off += int64(len(piece))
		synctest.Wait() // else the pieces would be joined
	}
	must(p.t, intake.Close())
}

// syncOtherFile stands for the links of marsd. The file system can then store the new length of the log without the pages
// between its direct writes.
func (p *engineProcess) syncOtherFile(round int) {
	path := filepath.Join(p.Files.LogDir, fmt.Sprint("other-", round))
	must(p.t, os.WriteFile(path, nil, 0o600))
	must(p.t, rig.SyncPath(path))
}

func (p *engineProcess) syncLog() {
	if p.Files.Host == primaryHost {
		done := make(chan error, 1)
		p.Flush(func(err error) { done <- err })
		must(p.t, <-done)
		return
	}
	_, err := p.chain.SyncRaw(engineLog)
	must(p.t, err)
}
