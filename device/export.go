package device

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"mars/device/internal/report"
	"mars/device/internal/request"
	"mars/device/kernel"
	"mars/device/nbd"
	"mars/internal/format/nbdproto"
	"mars/internal/format/volume"
	"mars/internal/storage/snapshot"
)

// ExportConfig are the parts and settings of an Export.
type ExportConfig struct {
	Engine   *Engine
	Resource string // name of the export, and of the socket
	Dir      string // of the socket; made with mode 0700 if it is missing
	// Space, if set, is served in place of Engine, which may then be nil.
	Space Space
	// Snapshot, if set, is served in place of the device of Engine, which may then be nil. Resource is RESOURCE@NAME.
	Snapshot *snapshot.Snapshot
	// Volume is the volume to serve; "": the first one. Further ones are never the default export of a shared server.
	Volume string
	// Server, if set, is shared with other exports and outlives this one: it can serve
	// all of them on one TCP address. Otherwise the export has a server of its own,
	// made from Config.
	Server *nbd.Server
	Config nbd.Config
	// Listener, if set, is the socket as another process has handed it over. The export uses a copy, and
	// accepts its clients from Resume on.
	Listener *os.File
	// Group, unless it is 0, is the ID of a group that may use the socket, and enter Dir.
	Group int
	// Clients, if set, remembers clients beyond their connections.
	Clients ClientRegistry
}

// ClientRegistry remembers the clients of an export. A client is a process of this machine, or an address if pid is 0.
type ClientRegistry interface {
	// Admit records a connection, or returns the reason why the client is refused.
	Admit(pid int, address string) error
	// Release ends an admitted connection. mayReturn: the client has not closed the device, and can reconnect.
	Release(pid int, address string, mayReturn bool)
	// Absent returns the number of clients that count as users although they have no connection.
	Absent() int
}

// Export serves an Engine to NBD clients, on the unix socket DIR/RESOURCE.sock, under the name of the resource and as
// the default export. An Export of a snapshot exists on any member, and is
// the default export only of its own socket.
type Export struct {
	name        string
	path        string
	group       int
	requests    *request.Device // for all front ends
	server      *nbd.Server
	ownServer   bool
	gracePeriod *report.GracePeriod // of the requests for a snapshot

	mu     sync.Mutex
	socket *socket // nil after Stop or HandOver
}

// OpenExport starts to serve. It replaces a socket that no process listens on, and fails with ErrInUse if one does.
func OpenExport(cfg ExportConfig) (*Export, error) {
	timeout := report.NewGracePeriod(context.Background())
	served, err := cfg.served(timeout)
	if err != nil {
		return nil, fmt.Errorf("export %q: %w", cfg.Resource, err)
	}
	x := &Export{
		name:        cfg.Resource,
		path:        SocketPath(cfg.Dir, cfg.Resource),
		requests:    request.NewDevice(served.Backend),
		server:      cfg.Server,
		group:       cfg.Group,
		gracePeriod: timeout,
	}
	x.requests.Registry = cfg.Clients
	if len(x.path) > maxSocketPath {
		return nil, fmt.Errorf(
			"export %s: socket path %s has %d bytes, the kernel allows %d; use a shorter --nbd-dir or name",
			x.name, x.path, len(x.path), maxSocketPath)
	}
	s, err := openSocket(x.path, x.group, cfg.Listener)
	if err != nil {
		return nil, fmt.Errorf("export %s: %w", x.name, err)
	}
	if x.server == nil {
		if err := cfg.Config.Validate(); err != nil {
			s.l.Close()
			return nil, fmt.Errorf("export %s: %w", x.name, err)
		}
		x.server, x.ownServer = nbd.NewServer(cfg.Config), true
	}
	served.Backend = x.requests.Shared()
	if err := x.server.Add(served); err != nil {
		s.l.Close()
		return nil, fmt.Errorf("export %s: %w", x.name, err)
	}
	x.socket = s
	if cfg.Listener == nil {
		x.serve(s)
	}
	return x, nil
}

// served returns what clients get.
func (cfg *ExportConfig) served(timeout *report.GracePeriod) (nbd.Export, error) {
	name := cfg.Resource
	if cfg.Space == nil && cfg.Engine != nil {
		cfg.Space = cfg.Engine.Backend()
	}
	hasContent := cfg.Space != nil || cfg.Snapshot != nil
	plainName := name != "" && name == filepath.Base(name) && name[0] != '.'
	if !hasContent || !plainName {
		return nbd.Export{}, fmt.Errorf("%w: an engine and a plain resource name are needed", syscall.EINVAL)
	}
	e := nbd.Export{Name: name, NoDefault: cfg.Volume != volume.First}
	if cfg.Space != nil {
		e.MinBlock = cfg.Space.MinBlock()
	}
	layout := cfg.layout()
	if layout().SizeOf(cfg.Volume) == 0 {
		return nbd.Export{}, fmt.Errorf("%w: there is no volume %q", syscall.ENXIO, cfg.Volume)
	}
	if cfg.Snapshot == nil {
		e.Description = "MARS resource " + name
		e.NoTrim = !cfg.Space.Trims(cfg.Volume)
		e.Backend = paced{volumeBackend: NewVolumeBackend(cfg.Space, cfg.Volume, layout), Pace: cfg.Space.HoldBack}
		return e, nil
	}
	if !strings.Contains(name, "@") { // clients must not take a snapshot for a resource
		return nbd.Export{}, fmt.Errorf("%w: the export of a snapshot needs a name RESOURCE@NAME", syscall.EINVAL)
	}
	b := newSnapshotBackend(cfg.Snapshot, timeout)
	e.Description = "MARS snapshot " + name
	e.Backend = withBitmaps(b, cfg.Volume, layout)
	e.ReadOnly = !b.Writable()
	e.NoDefault = true
	return e, nil
}

// layout returns a function for the present layout of what is served. A snapshot loses a volume when the engine does.
func (cfg *ExportConfig) layout() func() volume.Layout {
	eng, snap := cfg.Engine, cfg.Snapshot
	switch {
	case snap == nil:
		return cfg.Space.Layout
	case eng == nil:
		return func() volume.Layout { return volume.Plain(snap.Size()) }
	}
	return func() volume.Layout { return eng.Layout().Cut(snap.Size()) }
}

// serve accepts clients on s.
func (x *Export) serve(s *socket) {
	x.socket, s.served = s, make(chan struct{})
	go func() {
		defer close(s.served)
		x.server.ServeExport(s.l, x.name) // it ends when s is closed
	}()
}

// Repair creates the socket again if another program has removed or replaced it. Connected clients stay.
func (x *Export) Repair() (repaired bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.socket == nil || x.socket.reachable() {
		return false, nil
	}
	s, err := openSocket(x.path, x.group, nil)
	if err != nil {
		return false, err
	}
	x.socket.close()
	x.serve(s)
	return true, nil
}

// Reserve refuses new clients and tells them the reason; "" admits them again.
func (x *Export) Reserve(reason string) { x.requests.Reserve(reason) }

// Claim does nothing, because a socket has no hidden users.
func (x *Export) Claim(context.Context) error { return nil }

// Path is the path of the unix socket.
func (x *Export) Path() string { return x.path }

// OpenCount is the number of clients that have the device open.
func (x *Export) OpenCount() int { return x.requests.OpenCount(0) }

// OpenCountWithout counts the clients that have the device open, except for the connections of one process on this
// machine.
func (x *Export) OpenCountWithout(pid int) int { return x.requests.OpenCount(pid) }

// InFlight is the number of requests that have not been answered.
func (x *Export) InFlight() int { return x.requests.InFlight() }

// OldestRequest is how long the oldest request has been waiting for its answer, to the half second.
func (x *Export) OldestRequest() time.Duration { return x.requests.OldestRequest() }

// Join serves a client that needs no handshake; see nbd.Server.ServeKernel.
func (x *Export) Join(nc net.Conn, received []byte) (kernel.Conn, error) {
	j, err := x.server.ServeKernel(nc, x.name, received)
	if err != nil {
		return nil, err
	}
	return j, nil
}

// Requests returns the request layer, for a front end beside NBD: kernel.Spec.Requests.
func (x *Export) Requests() nbd.Backend { return x.requests.Shared() }

// HandOver returns the listening socket and the connections, for another process to serve; see nbd.Server.HandOver.
// New clients wait for that process. Stop has to follow.
func (x *Export) HandOver(ctx context.Context) (list []nbd.Handed) {
	x.mu.Lock()
	if s := x.socket; s != nil && s.reachable() {
		if f, err := s.l.File(); err == nil {
			list = append(list, nbd.Handed{Kind: nbdproto.HandedListener, Socket: f, State: x.path})
			s.close()
			x.socket = nil
		}
	}
	x.mu.Unlock()
	return append(list, x.server.HandOver(ctx, x.name)...)
}

// Resume serves the clients that HandOver has returned in another process; see nbd.Server.Resume. Then it accepts new
// ones. It removes the socket of that process if it has another path.
func (x *Export) Resume(list []nbd.Handed) error {
	for _, h := range list {
		if h.Kind == nbdproto.HandedListener && h.State != x.path {
			os.Remove(h.State)
		}
	}
	err := x.server.Resume(x.name, list)
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.socket != nil && x.socket.served == nil {
		x.serve(x.socket)
	}
	return err
}

// Cut disconnects the clients without answering the requests in flight; see nbd.Server.Cut. Stop has to follow.
func (x *Export) Cut() { x.server.Cut(x.name) }

// Stop removes the socket, disconnects the clients and returns when their requests in flight are done, or with the
// cause of ctx. It can be repeated.
func (x *Export) Stop(ctx context.Context) error {
	x.gracePeriod.Set(false)
	if err := x.closeSocket(); err != nil {
		return fmt.Errorf("stop export %s: %w", x.name, err)
	}
	if err := x.server.Remove(ctx, x.name); err != nil {
		return fmt.Errorf("stop export %s: %w", x.name, err)
	}
	if x.ownServer {
		return x.server.Close()
	}
	return nil
}

func (x *Export) closeSocket() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.socket == nil {
		return nil
	}
	// Remove the name before the socket is closed: after that another process may use it.
	if x.socket.reachable() {
		if err := os.Remove(x.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	x.socket.close()
	x.socket = nil
	return nil
}
