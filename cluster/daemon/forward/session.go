package forward

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"
	"time"

	"mars/device/nbd"
	"mars/internal/sys/wait"
)

// Times of a connection.
const (
	heartbeat = time.Second
	Silence   = 5 * heartbeat // after so long without a frame a Client connects again
)

// maxWaiting is the number of reads and flushes of a session that wait for a disk or for members.
const maxWaiting = 64

// session is the connection of an attachment to a WriterLock.
type session struct {
	Primary
	claim
	writingSince time.Time // guarded by WriterLock.mu, like the claim

	writerLock *WriterLock
	ctx        context.Context
	cancel     context.CancelFunc
	pulse      pulse
	waiting    chan struct{}
	failed     bool   // a write in a frame has failed
	scratch    []byte // for reads that do not wait

	sending wait.Mutex
	w       *bufio.Writer
}

// Serve executes the requests of a node until the connection or the session ends. It closes conn.
func (g *WriterLock) Serve(node string, conn io.ReadWriteCloser) error {
	return g.newSession(node).serve(conn)
}

func (g *WriterLock) newSession(node string) *session {
	s := &session{writerLock: g, claim: claim{node: node, local: node == g.node}, waiting: make(chan struct{}, maxWaiting)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

func (s *session) end() {
	s.writerLock.mu.Lock()
	defer s.writerLock.mu.Unlock()
	s.writerLock.end(s)
}

func (s *session) serve(conn io.ReadWriteCloser) error {
	context.AfterFunc(s.ctx, func() { conn.Close() })
	defer s.end()
	r, w := bufio.NewReader(conn), bufio.NewWriterSize(conn, bufferSize)
	if err := s.greet(r, w); err != nil {
		return err
	}
	s.w = w
	go s.beat()
	var buf []byte
	for {
		f, err := readFrame(r, &buf)
		if err == nil {
			err = s.execute(f)
		}
		if err != nil {
			return err
		}
		if next, _ := r.Peek(min(r.Buffered(), headerSize)); len(next) < headerSize || kind(next[0]) != kindRead {
			s.send() // the replies to a run of reads travel together
		}
	}
}

// greet answers the hello.
func (s *session) greet(r *bufio.Reader, w *bufio.Writer) error {
	defer time.AfterFunc(Silence, s.cancel).Stop()
	var h hello
	if err := readJSON(r, kindHello, &h); err != nil {
		return err
	}
	s.attachment = h.Opening
	s.held = h.Held
	s.regrant = h.Regrant
	answer, err := s.writerLock.admit(s)
	if err != nil {
		refusal := failure(0, err)
		refusal.write(w)
		return errors.Join(err, w.Flush())
	}
	layout := s.Layout()
	answer.Boot = bootOf(s.writerLock.node)
	answer.Layout = layout.String()
	answer.MinBlock = s.MinBlock()
	answer.FastZeroes = s.FastZeroes()
	for _, v := range layout.Volumes() {
		if !s.Trims(v.Name) {
			answer.NoTrim = append(answer.NoTrim, v.Name)
		}
	}
	answer.History, answer.Epoch = s.History()
	if s.ctx.Err() != nil { // the engine may follow another primary by now
		return errEnded
	}
	return writeJSON(w, kindReply, answer)
}

// beat sends heartbeats, from which an idle Client learns of new logs.
func (s *session) beat() {
	defer s.end()
	for s.pulse.await(s.ctx) {
		s.reply(frame{kind: kindReply, at: s.End()}, nil)
		s.send()
	}
}

// execute finishes a write before the next request begins. Other requests can overtake each other.
func (s *session) execute(f frame) error {
	if s.pulse.missed() {
		return errEnded
	}
	answer := frame{kind: kindReply, tag: f.tag}
	switch outside := checkRange(f.off, f.len, s.Size()); {
	case f.kind == kindWrite:
		ops, err := decodeOps(nil, f.payload, s.Size())
		if err == nil {
			answer.at, err = s.write(ops)
		}
		var hold time.Duration
		for i := range ops {
			hold = max(hold, s.HoldBack(&ops[i]))
		}
		time.Sleep(hold)
		s.failed = s.failed || err != nil
		s.reply(answer, err)
	case f.kind == kindResumed:
		if !s.failed {
			s.writerLock.resume(s, f.off)
		}
	case f.kind == kindFlush:
		s.later(answer, s.flush)
	case f.kind != kindRead && f.kind != kindExtents:
		return fmt.Errorf("%w: kind %d is no request", errMalformed, f.kind)
	case outside != nil:
		s.reply(answer, outside)
	case f.kind == kindExtents:
		s.later(answer, func() ([]byte, error) {
			list, err := s.Extents(nil, f.off, f.off+f.len, maxExtents)
			return encodeExtents(list), err
		})
	default:
		s.scratch = slices.Grow(s.scratch[:0], int(f.len))[:f.len]
		if done, err := s.TryReadAt(s.scratch, f.off); done {
			answer.payload = s.scratch
			s.reply(answer, err)
		} else {
			p, off := make([]byte, f.len), f.off
			s.later(answer, func() ([]byte, error) { return p, s.ReadAt(p, off) })
		}
	}
	return s.ctx.Err()
}

func (s *session) write(ops []nbd.Op) (Point, error) {
	err := s.writerLock.submit(s, s.Primary, ops)
	return s.End(), s.outcome(err)
}

func (s *session) flush() ([]byte, error) {
	result := make(chan error, 1)
	s.Sync(func(err error) { result <- err })
	select {
	case err := <-result:
		return nil, err
	case <-s.ctx.Done():
		return nil, errEnded
	}
}

// later answers with the result of a function that can block.
func (s *session) later(answer frame, result func() ([]byte, error)) {
	select {
	case s.waiting <- struct{}{}:
	case <-s.ctx.Done():
		return
	}
	go func() {
		var err error
		answer.payload, err = result()
		s.reply(answer, err)
		s.send()
		<-s.waiting
	}()
}

// outcome replaces the result of a request with errEnded if the session has ended, or if the engine stops.
func (s *session) outcome(err error) error {
	if s.ctx.Err() != nil || errors.Is(err, syscall.ESHUTDOWN) {
		s.end()
		return errEnded
	}
	return err
}

// reply adds an answer to the buffer, unless the session has ended.
func (s *session) reply(answer frame, err error) {
	if err = s.outcome(err); err == errEnded {
		return
	} else if err != nil {
		answer = failure(answer.tag, err)
	}
	s.sending.Lock()
	defer s.sending.Unlock()
	answer.write(s.w)
}

// send sends the buffered replies.
func (s *session) send() {
	s.sending.Lock()
	defer s.sending.Unlock()
	if s.w.Flush() != nil {
		s.end()
	}
}
