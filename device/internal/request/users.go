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

// Registry remembers clients beyond their connections; see device.ClientRegistry.
type Registry interface {
	Admit(pid int, address string) error
	Release(pid int, address string, mayReturn bool)
	Absent() int
}

// maxKnownClients is the maximum of clients that a device remembers.
const maxKnownClients = 4096

// Users are the connections that have a device open. The zero value has none, and admits all clients.
type Users struct {
	Registry Registry // nil: none. It is set before the first connection.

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

// Adopt counts a connection that another process has admitted. It never refuses one.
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

// Register asks the registry whether u may have the device. Unless it fails, unregister has to follow. Both can wait for
// a disk.
func (s *Users) Register(u User) (unregister func(mayReturn bool), err error) {
	if s.Registry == nil {
		return func(bool) {}, nil
	}
	if err := s.Registry.Admit(u.PID, u.Host); err != nil {
		return nil, err
	}
	return func(mayReturn bool) { s.Registry.Release(u.PID, u.Host, mayReturn) }, nil
}

// OpenCount returns the number of connections and absent clients, without the connections of the process exceptPID
// (0: none).
func (s *Users) OpenCount(exceptPID int) int {
	n := s.connections(exceptPID) // first, because a client is absent before its connection is released
	if s.Registry != nil {
		n += s.Registry.Absent()
	}
	return n
}

func (s *Users) connections(exceptPID int) (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for u := range s.open {
		if exceptPID == 0 || u.PID != exceptPID {
			n++
		}
	}
	return n
}
