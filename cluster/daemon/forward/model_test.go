package forward

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"mars/device/nbd"
	"mars/internal/testkit/testutil"
)

// model uses the device of the writer, and knows the truth.
type model struct {
	*world
	rnd     *rand.Rand
	writer  *Client
	content [4]byte // after all answered writes
	value   byte    // of the last write
	needed  int     // the writer cannot repeat so many records: they are flushed, local, or older than its grant or its marsd
	lacking bool    // the writer may have answered writes to resend
	mayFail bool    // something needed was lost
	events  []string
}

// TestModel: each read gives the last answered write or an error, and there is no error unless something needed was lost.
func TestModel(t *testing.T) {
	seed := testutil.Seed(t)
	for run := range testutil.ByTier[uint64](5, 200, 2000) {
		runModel(t, seed, run)
	}
	runModel(t, 1798791190606972338, 135) // a FLUSH before a repeated grant
}

func runModel(t *testing.T, seed, run uint64) {
	inWorld(t, func(w *world) {
		m := &model{world: w, rnd: rand.New(rand.NewPCG(seed, run))}
		defer func() {
			if w.t.Failed() {
				w.t.Logf("run %d:\n%s", run, strings.Join(m.events, "\n"))
			}
		}()
		for m.openWriter(); m.engine.End().Seq < MaxHistory/2; {
			m.step()
		}
	})
}

func (m *model) note(words ...any) {
	m.events = append(m.events, strings.TrimSpace(fmt.Sprintln(words...)))
}
func (m *model) need()            { m.needed = m.engine.length() }
func (m *model) anyNode() string  { return nodes[m.rnd.IntN(len(nodes))] }
func (m *model) anyOffset() int64 { return m.rnd.Int64N(int64(len(m.content))) }

func (m *model) step() {
	var err error
	switch m.rnd.IntN(12) {
	case 0:
		m.flushWriter()
	case 1:
		m.migrate()
	case 2:
		m.failOverUnderReader()
	case 3, 4:
		m.faults()
	case 5, 6, 7, 8:
		err = m.writeDuringFaults()
	default:
		err = m.write(m.anyOffset())
	}
	if err == nil {
		err = m.read(m.writer, m.content[:]...)
	}
	m.lacking = false
	if !m.mayFail {
		m.want(err, nil)
		return
	}
	if m.writer.State().Stale {
		m.writer = m.restart(m.writer)
		m.want(m.read(m.writer, m.content[:]...), syscall.EIO)
	}
	m.close(m.writer)
	m.openWriter()
}

// openWriter starts with whatever the primary has.
func (m *model) openWriter() {
	m.writer, m.mayFail = m.open(m.anyNode(), false), false
	m.note("open on", nodeOf(m.writer))
	m.idle()
	if !m.writer.State().Writes {
		m.t.Fatalf("the only opening does not write: %+v", m.writer.State())
	}
	m.want(m.engine.ReadAt(m.content[:], 0), nil)
	m.needed = m.engine.length() - 1 // without the grant
}

func (m *model) nextWrite(off int64) nbd.Op {
	m.value++
	m.content[off] = m.value
	m.note("write", m.value, "at", off)
	return writeOp(off, m.value)
}

func (m *model) write(off int64) error {
	defer m.needIfLocal()
	return m.submit(m.writer, m.nextWrite(off))
}

func (m *model) needIfLocal() {
	if nodeOf(m.writer) == m.primary {
		m.need()
	}
}

func (m *model) flushWriter() {
	m.note("flush")
	m.want(m.flush(m.writer), nil)
	isWrite := func(r record) bool { return r.ops != nil } // a repeated grant can begin a log after the FLUSH
	m.need()
	if slices.ContainsFunc(m.engine.list()[m.engine.flushed.Load():], isWrite) {
		m.t.Fatalf("the primary has synced %d of %d records", m.engine.flushed.Load(), m.needed)
	}
}

// writeDuringFaults delays a write somewhere on its way. A late copy of it must not replace the next write.
func (m *model) writeDuringFaults() error {
	op, i := m.nextWrite(m.anyOffset()), m.rnd.IntN(3)
	m.note("delay of the", []string{"request", "disk", "reply"}[i])
	place, first := []*obstacle{&m.request, &m.disk, &m.reply}[i], m.writer
	place.Store(true)
	result := beginSubmit(first, op)
	place.Store(false)
	m.needIfLocal()
	m.faults()
	err := m.await(result)
	if err == errEnded && m.writer != first { // the kernel repeats it for the next marsd
		err = m.submit(m.writer, op)
	}
	m.needIfLocal()
	if err == nil && m.rnd.IntN(2) == 0 {
		err = m.write(op.Off)
		m.idle()
	}
	return err
}

// faults causes up to three events. The client may have no time to connect between them.
func (m *model) faults() {
	for range 1 + m.rnd.IntN(3) {
		switch all := m.engine.length(); m.rnd.IntN(8) {
		case 0, 1:
			m.note("cut")
			m.cut()
		case 2:
			m.note("restart of the client")
			m.need()
			m.writer, m.mayFail = m.restart(m.writer), m.mayFail || m.lacking
		case 3:
			m.note("next log")
			m.beginLog(m.engine.last().writer)
		case 4:
			m.replacePrimary(all, m.engine.epoch)
		case 5, 6:
			m.replacePrimary(all-m.rnd.IntN(max(0, all-m.needed)+1), m.engine.epoch+m.rnd.Int64N(2))
		case 7:
			m.replacePrimary(max(1, all-m.rnd.IntN(5)), m.engine.epoch+m.rnd.Int64N(2))
		}
		m.writer.Steer(m.primary)
		synctest.Sleep(time.Duration(m.rnd.IntN(3)) * minRetry)
	}
}

func (m *model) replacePrimary(keep int, epoch int64) {
	node, all := m.anyNode(), m.engine.length()
	if m.engine.list()[keep-1].end.Log != m.engine.End().Log { // the nodes cannot boot again, so the epoch has to show this
		epoch++
	}
	m.note("primary", node, "in epoch", epoch, "has", keep, "of", all, "records; needed:", m.needed)
	m.lacking, m.mayFail = m.lacking || keep < all, m.mayFail || keep < m.needed
	m.promote(node, keep, epoch)
}

// openSuccessor returns a successor that has read a further write of the writer.
func (m *model) openSuccessor() *Client {
	node := nodes[(slices.Index(nodes, nodeOf(m.writer))+1+m.rnd.IntN(len(nodes)-1))%len(nodes)]
	m.note("successor on", node)
	next := m.open(node, true)
	m.idle()
	m.want(m.write(m.anyOffset()), nil)
	m.want(m.read(next, m.content[:]...), nil)
	return next
}

// failOverUnderReader loses a write that a successor has seen. The successor continues only if the writer resends it.
func (m *model) failOverUnderReader() {
	reader := m.openSuccessor()
	m.writer.Steer("")
	writerEnds := m.rnd.IntN(2) == 0 || m.needed == m.engine.length()
	epoch := m.engine.epoch + 1
	if !writerEnds {
		epoch -= m.rnd.Int64N(2) // a power cut keeps the epoch
	}
	m.replacePrimary(m.engine.length()-1, epoch)
	reader.Steer(m.primary)
	if writerEnds {
		m.close(m.writer)
		m.want(m.read(reader, m.content[:]...), syscall.EIO)
		m.close(reader)
		m.openWriter()
		return
	}
	time.AfterFunc(3*maxRetry, func() { m.writer.Steer(m.primary) })
	m.want(m.read(reader, m.content[:]...), nil)
	m.close(reader)
}

// migrate lets a successor take the right. Its predecessor never writes again, even if it stays open for longer.
func (m *model) migrate() {
	old, next := m.writer, m.openSuccessor()
	m.flushWriter()
	m.writer = next
	m.want(m.write(m.anyOffset()), nil)
	outlives := m.rnd.IntN(3) == 0
	if outlives {
		m.note("the successor closes")
		m.close(next)
		m.idle()
	}
	m.want(m.submit(old, writeOp(0, 0)), syscall.EPERM)
	m.want(m.flush(old), nil)
	m.close(old)
	if outlives {
		m.openWriter()
	}
}
