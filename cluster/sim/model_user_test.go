package sim

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"mars/internal/format/schema"
)

// This file has the applications of a scenario, and checks what they read. Their requests can wait for many steps.

// user keeps the device of a node open, and sends one request at a time. After a failed write it only reads.
type user struct {
	d          *modelDevice
	attachment uint64 // 0: it has the device of a primary
	busy       bool   // it writes by itself
	budget     int    // of such writes in this step
	wrote      bool   // it has had the right to write
	brief      bool   // it ends with its last request
	ended      bool

	queue             []*request       // only the first one can have been sent
	loose             []*request       // writes that a primary can still get, or get again
	flushed           *request         // the last flushed write
	expected          map[int64]string // its last write of each block that no other user has written since
	writeErr, readErr error
}

type requestKind int

const (
	readRequest requestKind = iota // of all volumes
	writeRequest
	flushRequest
)

// request is a request of a user.
type request struct {
	kind   requestKind
	by     *user
	addr   int64
	state             // a write has only data
	result chan error // nil: it has not been sent
	doomed bool       // it was sent to a primary that has a successor

	version *version // of a write: the last one that it has made
	flushed bool
	heads   []*version // of a read: those at its start
	first   int        // ... and the index of the next version
}

const (
	writesPerStep = 2 // of a busy user
	answerTime    = 30 * time.Second
)

// user returns the user on a node; nil if there is none.
func (m *model) user(n *node) *user {
	if i := slices.IndexFunc(m.users, func(u *user) bool { return u.d.n == n && !u.ended }); i >= 0 {
		return m.users[i]
	}
	return nil
}

func (m *model) activeUsers() []*user {
	return slices.DeleteFunc(slices.Clone(m.users), func(u *user) bool { return u.ended })
}

// use starts a user on a node that has a device.
func (m *model) use(n *node, busy bool) {
	m.repair()
	if d := m.export(n); d != nil && m.user(n) == nil {
		m.users = append(m.users, &user{d: d, expected: map[int64]string{}, queue: []*request{{kind: readRequest}}})
		for _, c := range m.commands { // the open device can get in the way of those that run
			c.valid = c.valid && (c.judged || c.leaves == healthy)
		}
		m.pass(time.Second) // marsd publishes its users with each heartbeat
	}
	if u := m.user(n); u != nil {
		u.busy, u.brief = busy, false
	}
}

// release ends the user on a node without a FLUSH.
func (m *model) release(n *node) {
	if u := m.user(n); u != nil {
		u.ended = true
		u.d.users.Store(0)
		u.d.hidden.Store(false)
	}
}

// allowWrites sets the budget of the busy users.
func (m *model) allowWrites(count int) {
	for _, u := range m.users {
		u.budget = count
	}
}

func (u *user) idle() bool { return u.ended || len(u.queue) == 0 }

func (u *user) ask(kinds ...requestKind) {
	for _, kind := range kinds {
		u.queue = append(u.queue, &request{kind: kind})
	}
}

func (u *user) write(addr int64, data []byte) {
	if u.writeErr == nil {
		u.queue = append(u.queue, &request{kind: writeRequest, by: u, addr: addr, state: state{data: data}})
	}
}

func (m *model) writeBlock(u *user) {
	data := blocksOf(m.unique("write "), 1)
	u.write(int64(m.counter)*blockSize%scenarioSize, data)
}

// runUsers lets each user go on until it has to wait. A busy user flushes before a write, so its last one is unflushed.
func (m *model) runUsers() {
	for _, u := range m.activeUsers() {
		if u.busy && u.budget > 0 && u.idle() {
			u.budget--
			if len(u.loose) >= 3 {
				u.ask(flushRequest)
			}
			m.writeBlock(u)
			u.ask(readRequest)
		}
		for m.connect(u) && !u.idle() && !m.w.failed() {
			if r := u.queue[0]; r.result == nil {
				m.send(u, r)
				m.observe()
			} else if len(r.result) > 0 {
				m.answered(u, <-r.result)
			} else {
				break
			}
		}
		if u.brief && u.idle() {
			m.release(u.d.n)
		}
	}
}

// connect reports whether a user has its device. That of an opening outlasts marsd, and repeats its open request.
func (m *model) connect(u *user) bool {
	n := u.d.n
	d, opened := m.export(n), n.opened()
	switch {
	case d == u.d:
	case u.attachment == 0 || (n.snapshot() != nil && opened.ID != u.attachment):
		u.ended = true
		return false
	case d == nil:
		for opened.Stale && !u.idle() {
			m.answered(u, errors.New(opened.Problem))
		}
		return false
	case !u.idle():
		u.queue[0].result = nil
	}
	u.d, u.attachment = d, opened.ID
	d.users.Store(1)
	return true
}

// opened returns the state of the opening of a node; zero if it has none, or marsd does not run.
func (n *node) opened() (state schema.OpenedState) {
	if t := n.snapshot(); t != nil {
		state = schema.Opened.Of(res, n.name).Get(t)
	}
	return state
}

func (m *model) send(u *user, r *request) {
	d, result := u.d, make(chan error, 1)
	r.doomed = m.hasSuccessor(d.n) && !d.n.isDisklessClient()
	r.result = result
	switch r.kind {
	case flushRequest:
		go d.route.Sync(func(err error) { result <- err })
	case writeRequest:
		if !slices.Contains(u.loose, r) {
			u.loose = append(u.loose, r)
			for off := int64(0); off < int64(len(r.data)); off += blockSize {
				u.expected[r.addr+off] = r.block(off)
			}
		}
		go func() { result <- d.write(r.addr, r.data) }()
	case readRequest:
		l := d.route.Layout()
		p := make([]byte, l.Size())
		r.state, r.heads, r.first = state{l, p}, slices.Collect(maps.Values(m.heads)), len(m.versions)
		go func() { result <- d.route.ReadAt(p, 0) }()
	}
}

// answered ends the first request of a user.
func (m *model) answered(u *user, err error) {
	r := u.queue[0]
	m.checkAnswer(r, u.d.n, err)
	u.queue = u.queue[1:]
	if err != nil {
		m.checkError(u.d.n, err)
	}
	switch {
	case r.kind == readRequest:
		u.readErr = err
		if err == nil {
			m.checkRead(u, r)
		}
	case err != nil:
		u.forget(r.addr, r.data)
		u.writeErr, u.queue = err, slices.DeleteFunc(u.queue, func(x *request) bool { return x.kind == writeRequest })
	case r.kind == writeRequest:
		u.wrote = true
	case r.kind == flushRequest && u.writeErr == nil:
		for _, w := range u.loose {
			w.flushed, u.flushed = true, w
		}
		if u.flushed != nil && u.flushed.version != nil { // otherwise the model has yet to see their primary
			if len(u.loose) > 0 {
				m.noteFlushed(u.flushed.version)
				m.checkSuccessor(u.d, u.flushed.version)
			}
			u.loose = nil
		}
	}
}

// forget ends the expectation for the blocks of a write.
func (u *user) forget(addr int64, data []byte) {
	maps.DeleteFunc(u.expected, func(at int64, _ string) bool { return at >= addr && at < addr+int64(len(data)) })
}

// overwritten notes a write for all users but its own.
func (m *model) overwritten(by *user, addr int64, data []byte) {
	for _, u := range m.users {
		if u != by {
			u.forget(addr, data)
		}
	}
}

// checkRead: a read has the answered writes of its user, and what a primary has had since its start.
func (m *model) checkRead(u *user, r *request) {
	if m.misread != nil {
		m.misread(&r.state)
	}
	n := u.d.n
	for _, addr := range commonBlocks(r.state, state{layout: u.d.route.Layout()}) {
		if want, ok := u.expected[addr]; ok && want != r.block(addr) && !m.rotten[addr] {
			m.w.violation("read", "the user on %s has written %s at %d, and reads %s", n.name, describeBlock(want), addr, describeBlock(r.block(addr)))
		}
	}
	since := m.versions[r.first:]
	if !m.seesPrimaryOf(n) || slices.ContainsFunc(since, func(v *version) bool { return v.write == nil }) {
		return // a new primary may have answered before the model has seen it
	}
	if !slices.ContainsFunc(slices.Concat(r.heads, since), func(v *version) bool { return m.difference(v.state, r.state) == "" }) {
		m.w.violation("read", "the user on %s reads what no primary has: %s", n.name, m.difference(m.heads[m.latest].state, r.state))
	}
}

// seesPrimaryOf reports whether the model knows the content of the primary that a node knows.
func (m *model) seesPrimaryOf(n *node) bool {
	d := m.device(m.w.named(n.get(schema.Primary.Of(res).Path)))
	return d != nil && d.seen
}

// arrivals returns the loose writes that have reached a device between two states, and the first state with them.
func (m *model) arrivals(was, now state) (list []*request, _ state) {
	predecessorFirst := func(a, b *user) int { return cmp.Compare(a.attachment, b.attachment) }
	for _, u := range slices.SortedStableFunc(slices.Values(m.users), predecessorFirst) {
		for _, w := range u.loose {
			if slices.ContainsFunc(commonBlocks(was, now), func(at int64) bool {
				return at >= w.addr && at < w.addr+int64(len(w.data)) && now.block(at) == w.block(at-w.addr) && now.block(at) != was.block(at)
			}) {
				list, was = append(list, w), was.with(w.addr, w.data)
			}
		}
	}
	return list, was
}

// absorb adds a version for each arrival after v, and returns the last one. No user writes again after another one.
func (m *model) absorb(v *version, now state) *version {
	list, _ := m.arrivals(v.state, now)
	for _, w := range list {
		if slices.Index(v.writers(), w.by) > 0 {
			m.w.violation("present", "the user on %s has lost the right to write, and writes %s", w.by.d.n.name, describeBlock(w.block(0)))
		}
		if w.version == nil {
			m.overwritten(w.by, w.addr, w.data)
		}
		v = m.addVersion(v.with(w.addr, w.data), v)
		v.write, w.version = w, v
	}
	return v
}

// writers returns the user of each write on the branch of v, the last one first.
func (v *version) writers() (list []*user) {
	for ; len(v.parents) > 0; v = v.parent() {
		if v.write != nil {
			list = append(list, v.write.by)
		}
	}
	return list
}

// probe lets the user on a node write, flush and read, and returns the word of the step "expect" for the result.
func (m *model) probe(n *node) string {
	u := m.user(n)
	if u == nil {
		return "ends"
	}
	u.ask(readRequest)
	m.writeBlock(u)
	u.ask(flushRequest, readRequest)
	switch {
	case !m.await(answerTime, u.idle):
		return "waits"
	case u.ended:
		return "ends"
	case u.readErr != nil:
		return "fails"
	case u.writeErr != nil:
		return "reads"
	}
	return "writes"
}
