package web

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/net/netutil"

	"mars/cluster/status"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

// Limits of what clients can use.
const (
	maxConnections = 256
	maxHeader      = 16 << 10
	headerTimeout  = 5 * time.Second
	answerTimeout  = 30 * time.Second
	idleTimeout    = time.Minute
	endTimeout     = 500 * time.Millisecond // for open requests when the server stops; users of block devices may have to wait that long
	listenRetry    = 5 * time.Second
)

// Config of a Server.
type Config struct {
	Addr  string   // ADDR:PORT
	Names []string // further host names that requests may have, beside addresses, localhost and the name of the machine
	// Listen opens the socket like net.Listen, but may also return one that the previous marsd has left.
	Listen func(network, addr string) (net.Listener, error)
	Log    *slog.Logger
	// Ready is closed when the node serves its resources.
	Ready <-chan struct{}
	// Report makes a report. It is called at most once a second.
	Report func() (*status.Overview, error)
	Counts Counts
	// LostMessages returns how many messages marsd could not write; nil: unknown.
	LostMessages func() int64
	// Page has the data of the page for browsers.
	Page PageSource
}

// Server serves the metrics, the health checks and the status page, independently of replication.
type Server struct {
	cfg     Config
	hosts   knownHosts
	reports reports
	process prometheus.Gatherer
	http    *http.Server
	open    sync.WaitGroup // open connections
	// ending is done when the server has to stop.
	ending context.Context
	end    context.CancelFunc
	done   chan struct{}
}

// Start serves until ctx ends. While the port is in use it tries again: replication does not depend on the server.
func Start(ctx context.Context, cfg Config) *Server {
	s := newServer(ctx, cfg)
	l, err := s.listen() // at once, because sockets of the previous marsd that are not taken over are closed later
	go func() {
		defer close(s.done)
		for reported := ""; err != nil; l, err = s.listen() {
			if err.Error() != reported {
				cfg.Log.Error("cannot listen for HTTP: the metrics and the status page are unavailable until the address can be used",
					logkey.Addr, cfg.Addr, logkey.Err, err)
				reported = err.Error()
			}
			if wait.Sleep(s.ending, listenRetry) != nil {
				return
			}
		}
		cfg.Log.Info("HTTP server runs", logkey.Addr, l.Addr().String())
		s.serve(l)
	}()
	return s
}

func newServer(ctx context.Context, cfg Config) *Server {
	machine, _ := os.Hostname()
	named, _, _ := net.SplitHostPort(cfg.Addr)
	s := &Server{cfg: cfg, hosts: newKnownHosts(append([]string{machine, named}, cfg.Names...)...),
		reports: reports{make: cfg.Report}, process: newProcessMetrics(cfg.LostMessages), done: make(chan struct{})}
	s.ending, s.end = context.WithCancel(ctx)
	s.http = &http.Server{
		Handler:           s.guard(s.routes()),
		ReadHeaderTimeout: headerTimeout, ReadTimeout: headerTimeout, WriteTimeout: answerTimeout, IdleTimeout: idleTimeout,
		MaxHeaderBytes: maxHeader,
		ErrorLog:       slog.NewLogLogger(cfg.Log.Handler(), slog.LevelDebug), // clients can cause any number of messages
	}
	s.http.ConnState = func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			s.open.Add(1)
		case http.StateClosed, http.StateHijacked:
			s.open.Done()
		}
	}
	return s
}

func (s *Server) listen() (net.Listener, error) {
	if s.cfg.Listen != nil {
		return s.cfg.Listen("tcp", s.cfg.Addr)
	}
	return net.Listen("tcp", s.cfg.Addr)
}

// serve accepts connections until the server stops. Then it gives the open connections up to endTimeout to get their
// answers.
func (s *Server) serve(l net.Listener) {
	defer context.AfterFunc(s.ending, func() { l.Close() })()
	err := s.http.Serve(netutil.LimitListener(l, maxConnections))
	if s.ending.Err() == nil {
		s.cfg.Log.Error("HTTP server failed", logkey.Addr, s.cfg.Addr, logkey.Err, err)
		s.end()
	}
	s.http.SetKeepAlivesEnabled(false) // http.Server.Shutdown would drop requests that arrive late on a connection
	answered := make(chan struct{})
	go func() { defer close(answered); s.open.Wait() }()
	wait.AtMost(endTimeout, answered)
	_ = s.http.Close() // errors of connections that are closed anyway
}

// Close stops the server, if ctx has not done so, and waits until it has stopped. It does nothing on a nil Server.
func (s *Server) Close() {
	if s != nil {
		s.end()
		<-s.done
	}
}

func (s *Server) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/healthz", func(w http.ResponseWriter, _ *http.Request) { answer(w, http.StatusOK, "marsd runs") })
	mux.HandleFunc("/readyz", s.serveReady)
	mux.HandleFunc("/metrics", s.serveMetrics)
	newPage(s.cfg.Page).routes(mux)
	return mux
}

// guard refuses requests that would change something, have a body or an unknown host name, and sets the headers of all
// answers.
func (s *Server) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Cache-Control", "no-store")
		h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("X-Content-Type-Options", "nosniff")
		refuse := func(code int, text string) {
			h.Set("Connection", "close")
			answer(w, code, text)
		}
		switch {
		case r.Method != http.MethodGet && r.Method != http.MethodHead:
			h.Set("Allow", "GET, HEAD")
			refuse(http.StatusMethodNotAllowed, "only GET and HEAD: this server changes nothing")
		case !s.hosts.accepts(r.Host):
			refuse(http.StatusMisdirectedRequest, "unknown host name in the request. "+
				"Use the address, localhost or the name of the machine, or add the name to the setting http-names of marsd")
		case r.ContentLength != 0:
			refuse(http.StatusRequestEntityTooLarge, "this server accepts no request with a body")
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// serveReady answers whether the node serves its resources: each of which it is the designated primary has a device.
func (s *Server) serveReady(w http.ResponseWriter, r *http.Request) {
	if !wait.TryReceive(s.cfg.Ready) {
		answer(w, http.StatusServiceUnavailable, "marsd is starting, or waits for marsadm setup")
		return
	}
	o, err := s.reports.get(r.Context())
	if err != nil {
		answer(w, http.StatusServiceUnavailable, err.Error())
		return
	}
	var missing []string
	for _, res := range o.Resources {
		if p := res.DesignatedPrimary; p != nil && *p == o.Node.Host && !res.Device.Present {
			missing = append(missing, status.Printable(res.Resource)+": no device")
		}
	}
	if len(missing) > 0 {
		answer(w, http.StatusServiceUnavailable, strings.Join(missing, "\n"))
		return
	}
	answer(w, http.StatusOK, "marsd serves its resources")
}

// answer writes one line of text.
func answer(w http.ResponseWriter, code int, text string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(code)
	_, _ = io.WriteString(w, strings.TrimSpace(text)+"\n") // the client may have gone
}
