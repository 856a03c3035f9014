//go:build e2e

package vmtest

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"mars/vmtest/agent"
)

const (
	recordsFile = "/mnt/records"
	recordSlots = 1024
)

// Writer writes records into a file of the guest, one fdatasync after the other, and knows which were acknowledged.
type Writer struct {
	n    *Node
	run  uint64
	proc *Proc

	mu      sync.Mutex
	acked   uint64        // records [0, acked)
	longest time.Duration // that a record has taken, as the guest saw it
	arrived time.Time     // the last acknowledgement
	bad     string
}

// StartWriter starts to write records into /mnt/records.
func (n *Node) StartWriter() *Writer {
	w := &Writer{n: n, run: uint64(time.Now().UnixNano()), arrived: time.Now()}
	w.start()
	return w
}

func (w *Writer) start() {
	w.proc = w.n.Start(w.line, "/bin/guest", "write", recordsFile, fmt.Sprint(w.run), fmt.Sprint(recordSlots), fmt.Sprint(w.Acked()))
}

func (w *Writer) line(s string) {
	var seq, took uint64
	_, err := fmt.Sscan(s, &seq, &took)
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil || seq != w.acked {
		w.bad = s
		return
	}
	w.acked++
	w.longest = max(w.longest, time.Duration(took))
	w.arrived = time.Now()
}

// Acked is how many records were acknowledged.
func (w *Writer) Acked() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.acked
}

// Longest is the longest time that a record has taken since the last call.
func (w *Writer) Longest() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	d := w.longest
	w.longest = 0
	return d
}

// More waits until k more records were acknowledged.
func (w *Writer) More(k uint64) {
	w.n.t.Helper()
	want := w.Acked() + k
	w.n.WaitFor(waitTimeout, fmt.Sprintf("%d records are acknowledged", want), func() bool {
		if !w.proc.Running() {
			w.n.t.Fatalf("the writer has ended: %s", w.proc.Output().Stderr)
		}
		return w.Acked() >= want
	})
}

// Stop ends the writer, which must not have seen an error.
func (w *Writer) Stop() {
	w.n.t.Helper()
	if !w.proc.Running() {
		w.n.t.Fatalf("the writer has ended: %s", w.proc.Output().Stderr)
	}
	w.proc.Signal(9)
	w.proc.Wait(stepLimit)
}

// verify looks for the first acked records, also on a machine that has booted since.
func (w *Writer) verify(acked uint64) agent.Result {
	w.n.t.Helper()
	w.mu.Lock()
	if w.bad != "" {
		w.n.t.Errorf("the writer said %q", w.bad)
	}
	w.mu.Unlock()
	// One record more may have been written without an acknowledgement.
	return w.n.Try(stepLimit, "/bin/guest", "verify", recordsFile, fmt.Sprint(w.run), fmt.Sprint(recordSlots),
		fmt.Sprint(acked), fmt.Sprint(w.Acked()+1+inFlight))
}

// inFlight is how many acknowledgements can be on their way through the serial line when a machine ends.
const inFlight = 64

// Verify wants every record that was acknowledged to be there. Its control: the checker
// notices when one more than was written is asked for.
func (w *Writer) Verify() {
	w.n.t.Helper()
	acked := w.Acked()
	if acked == 0 {
		w.n.t.Fatal("no record was acknowledged")
	}
	r := w.verify(acked)
	if r.Code != 0 {
		w.n.t.Errorf("of %d records: %s%s", acked, r.Stdout, r.Stderr)
	}
	w.n.t.Logf("%d records acknowledged: %s", acked, strings.TrimSpace(r.Stdout))
	if r := w.verify(acked + inFlight + 1); r.Code == 0 {
		w.n.t.Errorf("the checker found records that were never written: %s", r.Stdout)
	}
}

// controlRecords: the checker, in the guest, notices a record that was lost.
func controlRecords(t testing.TB, w *Writer) {
	t.Helper()
	acked := w.Acked()
	if acked <= recordSlots {
		w.n.t.Logf("control with %d records only", acked)
	}
	slot := (acked - 1) % recordSlots
	w.n.Sh(fmt.Sprintf("cp %s /tmp/keep; dd if=/dev/zero of=%s bs=4096 count=1 seek=%d conv=notrunc", recordsFile, recordsFile, slot))
	if r := w.verify(acked); r.Code == 0 || !strings.Contains(r.Stdout, "1 lost") {
		t.Errorf("a deleted record is not noticed: %s%s", r.Stdout, r.Stderr)
	}
	w.n.Sh(fmt.Sprintf("cp /tmp/keep %s", recordsFile))
	if r := w.verify(acked); r.Code != 0 {
		t.Errorf("after the control: %s%s", r.Stdout, r.Stderr)
	}
}
