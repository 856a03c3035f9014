package nbd

import (
	"time"

	"mars/device/internal/request"
	"mars/internal/sys/latency"
)

// device returns the request layer of an export; nil if there is no such export.
func (s *Server) device(name string) *request.Device {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.exports[name]; e != nil {
		return e.dev
	}
	return nil
}

// Reserve refuses new clients of an export, with the reason as the error text; an empty reason admits them again.
// Connected clients stay, and former clients can reconnect: the same process on a unix socket, the same host on TCP.
func (s *Server) Reserve(name, reason string) {
	if d := s.device(name); d != nil {
		d.Reserve(reason)
	}
}

// OpenCount returns the number of clients connected to an export; 0 if there is no such export.
func (s *Server) OpenCount(name string) int { return s.OpenCountWithout(name, 0) }

// OpenCountWithout counts the clients of an export, except for the connections of one process on this machine.
func (s *Server) OpenCountWithout(name string, pid int) int {
	if d := s.device(name); d != nil {
		return d.OpenCount(pid)
	}
	return 0
}

// InFlight returns the number of requests of an export that are received and have no reply yet; 0 if there is no such
// export.
func (s *Server) InFlight(name string) int {
	if d := s.device(name); d != nil {
		return d.InFlight()
	}
	return 0
}

// OldestRequest returns the age of the oldest unanswered request of an export, in steps of half a second; 0 if there is
// no such export.
func (s *Server) OldestRequest(name string) (age time.Duration) {
	if d := s.device(name); d != nil {
		return d.OldestRequest()
	}
	return 0
}

// Latency returns how long an export has taken to answer writes (with TRIM and WRITE_ZEROES), and requests that wait
// until data is durable (FLUSH, and requests with FUA), since it was added. ok is false if there is no such export.
func (s *Server) Latency(name string) (writes, flushes latency.Counts, ok bool) {
	d := s.device(name)
	if d != nil {
		writes, flushes = d.Latency()
	}
	return writes, flushes, d != nil
}
