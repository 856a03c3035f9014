package web

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"mars/cluster/status"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func testServer(t *testing.T, change ...func(*Config)) *Server {
	cfg := Config{Addr: "127.0.0.1:7780", Names: []string{"hosta", "mars.example.com"}, Log: slog.New(slog.DiscardHandler),
		Report: func() (*status.Overview, error) {
			return &status.Overview{Node: &status.NodeReport{Host: "hosta"}}, nil
		}}
	for _, f := range change {
		f(&cfg)
	}
	return newServer(t.Context(), cfg)
}

func (s *Server) ask(r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	s.http.Handler.ServeHTTP(w, r)
	return w
}

func TestRefusedRequests(t *testing.T) {
	s := testServer(t)
	for _, tc := range []struct {
		method, host, body string
		want               int
	}{
		{"GET", "127.0.0.1:7780", "", 200},
		{"HEAD", "127.0.0.1:7780", "", 200},
		{"GET", "192.0.2.7", "", 200},
		{"GET", "[2001:db8::1]:7780", "", 200},
		{"GET", "[::1]", "", 200},
		{"GET", "LocalHost:7780", "", 200},
		{"GET", "hosta:7780", "", 200},
		{"GET", "mars.example.com.:7780", "", 200},
		{"GET", "hosta.example.com:7780", "", 421},
		{"GET", "127.0.0.1.example.com", "", 421},
		{"GET", "", "", 200},
		{"POST", "127.0.0.1:7780", "", 405},
		{"DELETE", "127.0.0.1:7780", "", 405},
		{"OPTIONS", "127.0.0.1:7780", "", 405},
		{"GET", "127.0.0.1:7780", "x", 413},
	} {
		r := httptest.NewRequest(tc.method, "/healthz", strings.NewReader(tc.body))
		r.Host = tc.host
		if w := s.ask(r); w.Code != tc.want {
			t.Errorf("%s with host %q and body %q: %d %s, want %d", tc.method, tc.host, tc.body, w.Code, w.Body, tc.want)
		}
	}
}

func TestReady(t *testing.T) {
	ready, a, b := make(chan struct{}), "hosta", "hostb"
	resource := func(name string, designated *string, device bool) status.ResourceOverview {
		return status.ResourceOverview{Report: &status.Report{Resource: name, DesignatedPrimary: designated, Device: status.DeviceReport{Present: device}}}
	}
	o := &status.Overview{Node: &status.NodeReport{Host: "hosta"}, Resources: []status.ResourceOverview{resource("r0", &a, true), resource("r1", &b, false), resource("r2", nil, false)}}
	s := testServer(t, func(c *Config) { c.Ready, c.Report = ready, func() (*status.Overview, error) { return o, nil } })
	want := func(code int, text string) {
		t.Helper()
		r := httptest.NewRequest("GET", "/readyz", nil)
		r.Host = "localhost"
		if w := s.ask(r); w.Code != code || !strings.HasPrefix(w.Body.String(), text) {
			t.Errorf("%d %s, want %d %s", w.Code, w.Body, code, text)
		}
	}
	want(503, "marsd is starting")
	close(ready)
	want(200, "marsd serves its resources\n")
	s = testServer(t, func(c *Config) { c.Ready, c.Report = ready, func() (*status.Overview, error) { return o, nil } })
	o.Resources[0].Device.Present = false
	want(503, "r0: no device\n")
}

// All requests within a second share one report, also those that arrive before it is ready.
func TestReportsAreShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var made atomic.Int64
		slow := make(chan struct{})
		r := reports{make: func() (*status.Overview, error) { made.Add(1); <-slow; return &status.Overview{}, nil }}
		var wg sync.WaitGroup
		for range 20 {
			wg.Go(func() {
				if o, err := r.get(t.Context()); o == nil || err != nil {
					t.Errorf("got %v, %v, want a report", o, err)
				}
			})
		}
		synctest.Wait()
		gone, leave := context.WithCancelCause(t.Context())
		leave(errors.New("the client has gone"))
		if _, err := r.get(gone); err == nil {
			t.Error("a client that has disconnected gets a report")
		}
		close(slow)
		wg.Wait()
		if _, err := r.get(t.Context()); err != nil || made.Load() != 1 {
			t.Errorf("%v, made %d times, want once", err, made.Load())
		}
		time.Sleep(maxAge) // in fake time
		if _, err := r.get(t.Context()); err != nil || made.Load() != 2 {
			t.Errorf("%v, made %d times, want a second one after %s", err, made.Load(), maxAge)
		}
	})
}

// If the port is in use, marsd runs without it, and opens it as soon as it is free.
func TestPortInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tries := 0
		free := newPipeListener()
		s := Start(t.Context(), Config{Log: slog.New(slog.DiscardHandler), Listen: func(string, string) (net.Listener, error) {
			tries++
			if tries < 3 {
				return nil, errors.New("address in use")
			}
			return free, nil
		}})
		c := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: free.dial}}
		res, err := c.Get("http://localhost/healthz")
		if err != nil {
			t.Fatal(err)
		}
		if body, err := io.ReadAll(res.Body); err != nil || res.StatusCode != 200 || string(body) != "marsd runs\n" {
			t.Errorf("/healthz answers %d %q, %v", res.StatusCode, body, err)
		}
		res.Body.Close()
		s.Close()
		if tries != 3 {
			t.Errorf("%d tries, want 3", tries)
		}
	})
}

// Close does not wait for a port that stays in use.
func TestCloseWithoutPort(t *testing.T) {
	s := Start(t.Context(), Config{Log: slog.New(slog.DiscardHandler), Listen: func(string, string) (net.Listener, error) { return nil, errors.New("address in use") }})
	s.Close()
	(*Server)(nil).Close()
}

// pipeListener accepts connections in memory.
type pipeListener struct {
	conns chan net.Conn
	once  sync.Once
	gone  chan struct{}
}

func newPipeListener() *pipeListener {
	return &pipeListener{conns: make(chan net.Conn), gone: make(chan struct{})}
}

func (l *pipeListener) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	here, there := net.Pipe()
	select {
	case l.conns <- there:
		return here, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.gone:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error   { l.once.Do(func() { close(l.gone) }); return nil }
func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 7780} }
