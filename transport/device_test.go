package transport

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/testkit/testutil"
)

// echoDevice serves the device r to hostb, by sending back what it gets.
type echoDevice struct{ *fakeHandler }

func (echoDevice) ServeDevice(_ context.Context, peer, resource string) (func(io.ReadWriteCloser), error) {
	if peer != "hostb" || resource != "r" {
		return nil, fs.ErrPermission
	}
	return func(conn io.ReadWriteCloser) { io.Copy(conn, conn) }, nil
}

func TestDeviceRefusals(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*world)
		want    error
	}{
		"by the handler":  {func(w *world) { w.server.h = echoDevice{w.h} }, fs.ErrPermission},
		"no DeviceServer": {func(*world) {}, errors.ErrUnsupported},
		"older release":   {func(w *world) { w.server.http.Handler = http.NewServeMux() }, errors.ErrUnsupported},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, testConfig())
			synctest.Wait()
			c.prepare(w)
			if err := w.peer.Device(t.Context(), "other", time.Second, func(io.ReadWriteCloser) error { return nil }); !errors.Is(err, c.want) {
				t.Errorf("%s: %v, want %v", name, err, c.want)
			}
		})
	}
}

// The connection of a device outlasts the time limits of requests. However it ends, the server forgets it.
func TestDeviceEnds(t *testing.T) {
	for name, end := range map[string]func(w *world, cancel func()){
		"silence":       func(*world, func()) {},
		"context":       func(_ *world, cancel func()) { cancel() },
		"Peer.Close":    func(w *world, _ func()) { w.peer.Close() },
		"Server.Close":  func(w *world, _ func()) { w.server.Close() },
		"DisconnectKey": func(w *world, _ func()) { w.server.DisconnectKey(clientKeys(w.server)[0]) },
	} {
		synctest.Test(t, func(t *testing.T) {
			const silence = 5 * time.Second
			w := newWorld(t, testConfig())
			synctest.Wait()
			w.server.h = echoDevice{w.h}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var ended time.Time
			err := w.peer.Device(ctx, "r", silence, func(conn io.ReadWriteCloser) error {
				time.Sleep(2 * w.server.cfg.IdleTimeout)
				w.server.DisconnectKey("another key")
				got := make([]byte, 4)
				io.WriteString(conn, "ping")
				if _, err := io.ReadFull(conn, got); err != nil || string(got) != "ping" {
					t.Fatalf("%s: echo %q, %v", name, got, err)
				}
				ended = time.Now()
				end(w, cancel)
				_, err := conn.Read(got)
				return err
			})
			if silent := name == "silence"; err == nil || errors.Is(err, ErrTimeout) != silent || (time.Since(ended) >= silence) != silent {
				t.Errorf("%s: %v after %v", name, err, time.Since(ended))
			}
			testutil.WaitFor(t, time.Second, name+": the server has no connection", func() bool { return len(clientKeys(w.server)) == 0 })
		})
	}
}

// clientKeys returns the key of each connection.
func clientKeys(s *Server) (keys []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		keys = append(keys, c.credential.Key)
	}
	return keys
}
