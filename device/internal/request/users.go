package request

import (
	"errors"
	"sync"
)

// User is one connection of a client. The connections of one process, or else of one host, belong to the same client.
type User struct {
	PID  int    // of a process on this machine; else 0
	Host string // address without a port, if PID is 0
}

// maxKnownClients is the maximum of clients that a device remembers.
const maxKnownClients = 4096

// Users are the connections that have a device open. The zero value has none, and admits all clients.
type Users struct {
	mu       sync.Mutex
	open     map[*User]struct{}
	known    map[User]bool // clients that have had the device open
	reserved string        // why new clients are refused; "" if they are not
}

// Reserve refuses new clients with a reason; "" admits them again. Connected clients stay, and former clients can
// reconnect.
func (s *Users) Reserve(reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reserved = reason
}

// Admit counts u until Release. If the device is reserved and u is a new client, it fails with the reason.
func (s *Users) Admit(u *User) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reserved != "" && !s.known[*u] {
		return errors.New(s.reserved)
	}
	s.add(u, len(s.known) < maxKnownClients)
	return nil
}

// Adopt is Admit for a connection that another process has admitted. It is never refused.
func (s *Users) Adopt(u *User) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.add(u, true)
}

// add counts u. The caller holds s.mu.
func (s *Users) add(u *User, remember bool) {
	if s.open == nil {
		s.open, s.known = make(map[*User]struct{}), make(map[User]bool)
	}
	s.open[u] = struct{}{}
	if remember {
		s.known[*u] = true
	}
}

// Release stops counting u. It does nothing if u is not counted.
func (s *Users) Release(u *User) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, u)
}

// OpenCount returns the number of connections, without those of the process exceptPID (0: none).
func (s *Users) OpenCount(exceptPID int) (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for u := range s.open {
		if exceptPID == 0 || u.PID != exceptPID {
			n++
		}
	}
	return n
}
