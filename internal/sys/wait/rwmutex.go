package wait

import "sync"

// RWMutex is a read-write lock that waits on channels, so that testing/synctest can advance its clock while it is held.
// A waiting writer keeps new readers out, and the readers that wait for a writer precede the next one.
type RWMutex struct {
	writer Mutex // held from Lock to Unlock

	mu      sync.Mutex
	readers int           // the readers that hold the lock
	waiting int           // readers
	drained chan struct{} // the writer waits for it; nil: it does not
	written chan struct{} // the waiting readers wait for it; nil: there is no writer
}

// RLock takes the mutex for reading.
func (m *RWMutex) RLock() {
	m.mu.Lock()
	written := m.written
	if written == nil {
		m.readers++
	} else {
		m.waiting++
	}
	m.mu.Unlock()
	if written != nil {
		<-written
	}
}

// RUnlock undoes one RLock.
func (m *RWMutex) RUnlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.readers--
	if m.readers == 0 && m.drained != nil {
		close(m.drained)
		m.drained = nil
	}
}

// Lock takes the mutex for writing.
func (m *RWMutex) Lock() {
	m.writer.Lock()
	m.mu.Lock()
	m.written = make(chan struct{})
	if m.readers > 0 {
		m.drained = make(chan struct{})
	}
	drained := m.drained
	m.mu.Unlock()
	if drained != nil {
		<-drained
	}
}

// Unlock undoes Lock.
func (m *RWMutex) Unlock() {
	m.mu.Lock()
	close(m.written)
	m.readers = m.waiting
	m.waiting = 0
	m.written = nil
	m.mu.Unlock()
	m.writer.Unlock()
}
