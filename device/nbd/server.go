package nbd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sort"
	"sync"
	"time"

	"mars/internal/format/nbdproto"
	"mars/internal/sys/crowd"
	"mars/internal/sys/wait"
)

var (
	// errServerClosed is returned by Serve and Add after Close.
	errServerClosed = errors.New("nbd server is closed")
	// errUnknownExport means that the export does not exist, is being removed, or is refused to this client.
	errUnknownExport = errors.New("no such export")
)

// refusalInterval is the least time between two log lines of one kind about clients.
const refusalInterval = 10 * time.Second

// Server serves exports on any number of listeners. All methods may be called
// concurrently.
type Server struct {
	cfg    Config
	cfgErr error
	log    *slog.Logger
	quiet  *crowd.QuietLogger // for events that clients can cause as often as they like

	mu        sync.Mutex
	closed    bool
	quit      chan struct{} // closed by Close
	exports   map[string]*export
	listeners map[net.Listener]struct{}
	conns     map[*conn]struct{} // accepted, or from ServeKernel or Resume, and not yet closed
	nextConn  uint64
	// firstExport is the default export if Config.DefaultExport is not set; "" until a client has asked for it.
	firstExport string
	wg          sync.WaitGroup // accept loops and connections

	receiveBuffers sync.Pool // of *[]byte
	local, remote  *budget   // for clients on unix sockets, and for all others
}

// NewServer returns a server without exports. Settings that cannot work
// (Config.Validate) are reported by Add and Serve.
func NewServer(cfg Config) *Server {
	err := cfg.Validate()
	cfg = cfg.withDefaults()
	return &Server{
		cfg:       cfg,
		cfgErr:    err,
		log:       cfg.Log,
		quiet:     crowd.NewQuietLogger(cfg.Log, refusalInterval),
		quit:      make(chan struct{}),
		exports:   make(map[string]*export),
		listeners: make(map[net.Listener]struct{}),
		conns:     make(map[*conn]struct{}),
		local:     newBudget(cfg),
		remote:    newBudget(cfg),
	}
}

// Add makes e available to clients. The name must not be in use; a removed one is in use until
// Remove has returned without an error.
func (s *Server) Add(e Export) error {
	if s.cfgErr != nil {
		return s.cfgErr
	}
	if e.Backend == nil {
		return fmt.Errorf("add export %q: no backend", e.Name)
	}
	if len(e.Name) > nbdproto.MaxName || len(e.Description) > nbdproto.MaxName {
		return fmt.Errorf("add export: name of %d and description of %d bytes, the limit of each is %d",
			len(e.Name), len(e.Description), nbdproto.MaxName)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return fmt.Errorf("add export %q: %w", e.Name, errServerClosed)
	}
	if old := s.exports[e.Name]; old != nil {
		if old.removing {
			return fmt.Errorf("add export %q: its predecessor is still being removed, %d connections left", e.Name, len(old.conns))
		}
		return fmt.Errorf("add export %q: the name is in use", e.Name)
	}
	s.exports[e.Name] = newExport(e, s.cfg)
	return nil
}

// Remove disconnects the clients of an export and waits until their requests in flight are finished and their
// connections are closed: afterwards the backend is not called any more. New clients are refused from the start. If ctx
// ends first, Remove returns its cause and the export keeps refusing clients; the caller can repeat Remove. Removing an
// unknown export is not an error.
func (s *Server) Remove(ctx context.Context, name string) error {
	s.mu.Lock()
	e := s.exports[name]
	if e == nil {
		s.mu.Unlock()
		return nil
	}
	e.removing = true
	conns := e.connList()
	s.mu.Unlock()
	for _, c := range conns {
		c.stop()
	}
	for {
		s.mu.Lock()
		left := len(e.conns)
		if left == 0 {
			if s.exports[name] == e {
				delete(s.exports, name)
			}
			s.mu.Unlock()
			return nil
		}
		changed := e.changed
		s.mu.Unlock()
		if err := wait.For(ctx, changed); err != nil {
			return fmt.Errorf("remove export %q: %d connections with requests in flight: %w", name, left, err)
		}
	}
}

// Cut disconnects the clients of an export at once, like a crash of the server: requests in flight get no reply, so a
// client can send them again to another server. New clients are refused. The backend can still be busy; Remove waits
// for it.
func (s *Server) Cut(name string) {
	s.mu.Lock()
	var conns []*conn
	if e := s.exports[name]; e != nil {
		e.removing = true
		conns = e.connList()
	}
	s.mu.Unlock()
	for _, c := range conns {
		c.cut()
	}
}

func (s *Server) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

// Close stops listening, disconnects all clients, and waits until requests in flight are finished: no backend is called
// afterwards. It can be repeated.
func (s *Server) Close() error {
	s.mu.Lock()
	if !s.closed {
		s.closed = true
		close(s.quit)
	}
	for l := range s.listeners {
		l.Close()
	}
	conns := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	for _, c := range conns {
		c.stop()
	}
	s.wg.Wait()
	return nil
}

// attach chooses the export that the client asked for and counts c as connected to it.
func (s *Server) attach(c *conn, name string) (*export, error) {
	var refused error
	e, err := s.choose(c.listener.only, name, func(e *export) {
		if reason := e.dev.Admit(&c.user); reason != nil {
			refused = fmt.Errorf("export %q: %w for new clients: %v", e.Name, errUnknownExport, reason)
			return
		}
		e.conns[c] = struct{}{}
		c.listener.handshakes.Remove(c)
	})
	if err := cmp.Or(refused, err); err != nil {
		return nil, err
	}
	if c.unregister, err = e.dev.Register(c.user); err != nil {
		s.detach(c, e)
		return nil, fmt.Errorf("export %q: %w for this client: %v", e.Name, errUnknownExport, err)
	}
	return e, nil
}

// find returns the export that a client gets for name, without connecting to it.
func (s *Server) find(only *string, name string) (*export, error) {
	return s.choose(only, name, func(*export) {})
}

// choose looks up the export that a client gets for name, and calls found with it under s.mu.
func (s *Server) choose(only *string, name string, found func(*export)) (*export, error) {
	byDefault := only == nil && name == ""
	if byDefault {
		var err error
		if name, err = s.defaultExport(); err != nil {
			return nil, fmt.Errorf("%w by the empty name: %v; ask for an export by its name, or set --nbd-default-export",
				errUnknownExport, err)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	e, err := s.lookup(only, name)
	switch {
	case err == nil && byDefault && e.NoDefault:
		return nil, fmt.Errorf("%w by the empty name: %q cannot be the default export", errUnknownExport, name)
	case err == nil:
		found(e)
	case byDefault && errors.Is(err, errUnknownExport):
		err = fmt.Errorf("%w; it is the default export of this address (--nbd-default-export)", err)
	}
	return e, err
}

// defaultExport returns the name of the export for clients that name none. Only the first answer depends on the exports
// that exist: a client that reconnects must get the same device, or none.
func (s *Server) defaultExport() (string, error) {
	s.mu.Lock()
	if s.exports[""] != nil {
		s.mu.Unlock()
		return "", nil
	}
	if s.cfg.DefaultExport != nil {
		s.mu.Unlock()
		return s.cfg.DefaultExport.DefaultExport()
	}
	defer s.mu.Unlock()
	if s.firstExport == "" {
		var names []string
		for name, e := range s.exports {
			if !e.NoDefault {
				names = append(names, name)
			}
		}
		if len(names) != 1 {
			return "", fmt.Errorf("there are %d exports", len(names))
		}
		s.firstExport = names[0]
	}
	return s.firstExport, nil
}

// detach ends attach: c no longer counts as connected to e.
func (s *Server) detach(c *conn, e *export) {
	if c.unregister != nil {
		c.unregister(c.mayReturn())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	e.dev.Release(&c.user)
	delete(e.conns, c)
	close(e.changed)
	e.changed = make(chan struct{})
}

// lookup returns the export for name on a listener that serves only `only` (nil: all exports). The caller holds s.mu.
func (s *Server) lookup(only *string, name string) (*export, error) {
	if s.closed {
		return nil, errServerClosed
	}
	if only != nil {
		if name != "" && name != *only {
			return nil, fmt.Errorf("export %q: %w here, this address serves %q", name, errUnknownExport, *only)
		}
		name = *only
	}
	e := s.exports[name]
	if e == nil || e.removing {
		return nil, fmt.Errorf("export %q: %w on this node", name, errUnknownExport)
	}
	return e, nil
}

// list returns the exports for OPT_LIST, sorted by name.
func (s *Server) list(only *string) []Export {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []Export
	for name, e := range s.exports {
		if !e.removing && (only == nil || *only == name) {
			list = append(list, e.Export)
		}
	}
	sort.Slice(list, func(i, j int) bool { return list[i].Name < list[j].Name })
	return list
}
