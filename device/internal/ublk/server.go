package ublk

import (
	"context"
	"errors"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"mars/device/internal/request"
)

// Server serves the queues of one device, each on a thread. If one of them fails, all end.
type Server struct {
	ctx  context.Context
	stop context.CancelCauseFunc
	done chan struct{}
}

var errStopped = errors.New("stopped")

// newServer returns when all queues wait for requests. scan allows the kernel to read the partition table.
func newServer(info deviceInfo, dev *request.Device, scan bool) (*Server, error) {
	fd, err := open(charPrefix + strconv.Itoa(int(info.id)))
	if err != nil {
		return nil, err
	}
	s := &Server{done: make(chan struct{})}
	s.ctx, s.stop = context.WithCancelCause(context.Background())
	var started, ended sync.WaitGroup
	for number := range info.queues {
		started.Add(1)
		ended.Add(1)
		goOnThread(func() {
			q, thread := newQueue(s.ctx, dev, info, fd, number), unix.Gettid()
			if err := q.open(scan); err != nil {
				s.stop(err)
			}
			started.Done()
			s.stop(q.run())
			go func() {
				q.close(thread)
				ended.Done()
			}()
		})
	}
	go func() {
		ended.Wait()
		unix.Close(fd)
		close(s.done)
	}()
	started.Wait()
	return s, s.Err()
}

// Stop leaves the device and its unanswered requests to the next Server. It does not wait.
func (s *Server) Stop() { s.stop(errStopped) }

// Done returns a channel that is closed when the server has ended and no longer calls the backend.
func (s *Server) Done() <-chan struct{} { return s.done }

// Err returns why the server ends; nil while it runs.
func (s *Server) Err() error { return context.Cause(s.ctx) }
