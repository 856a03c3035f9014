package ublk

import (
	"sync"

	"golang.org/x/sys/unix"
)

// answer is the result of the request with a tag.
type answer struct {
	tag uint64
	err error
}

// mailbox takes answers from other goroutines to the thread of a queue. Only that thread may pass them to the kernel.
type mailbox struct {
	mu      sync.Mutex
	fd      int // an eventfd that wakes the thread; -1: closed
	answers []answer
}

// post adds answers and wakes the thread. It does not block.
func (m *mailbox) post(err error, tags ...uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.answers) == 0 && m.fd >= 0 {
		unix.Write(m.fd, []byte{0: 1, 7: 0})
	}
	for _, tag := range tags {
		m.answers = append(m.answers, answer{tag, err})
	}
}

// deliver passes all answers to f, and returns their number.
func (m *mailbox) deliver(f func(tag uint64, err error)) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	unix.Read(m.fd, make([]byte, 8)) // resets the eventfd
	n := len(m.answers)
	for _, a := range m.answers {
		f(a.tag, a.err)
	}
	m.answers = m.answers[:0]
	return n
}

func (m *mailbox) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	unix.Close(m.fd)
	m.fd = -1
}
