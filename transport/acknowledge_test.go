package transport

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const reportedLog = "log-000000001-hosta"

// acknowledge reports a length, lets the server take it, and returns the channel that tells of its loss.
func (w *world) acknowledge(t *testing.T, length int64) (lost <-chan struct{}) {
	t.Helper()
	lost, err := w.peer.Acknowledge(t.Context(), "r", reportedLog, length)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	return lost
}

// openReports reports often enough for a standing connection.
func (w *world) openReports(t *testing.T) (lost <-chan struct{}) {
	t.Helper()
	w.acknowledge(t, 1)
	w.acknowledge(t, 2)
	if lost = w.acknowledge(t, 3); lost == nil {
		t.Fatal("the third report in a row has waited for a reply")
	}
	return lost
}

func (w *world) wantReports(t *testing.T, lengths ...int64) {
	t.Helper()
	var want []string
	for _, length := range lengths {
		want = append(want, fmt.Sprintf("hostb r %s %d", reportedLog, length))
	}
	w.h.mu.Lock()
	defer w.h.mu.Unlock()
	if !slices.Equal(w.h.received, want) {
		t.Errorf("the handler has got %q, want %q", w.h.received, want)
	}
}

func isClosed(c <-chan struct{}) bool {
	synctest.Wait()
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// A standing connection outlasts the time limit of requests while it is in use.
func TestFrequentReportsNeedNoReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, testConfig())
		lost := w.openReports(t)
		for length := int64(4); length <= 6; length++ {
			time.Sleep(w.server.cfg.IdleTimeout - time.Millisecond)
			w.acknowledge(t, length)
		}
		w.wantReports(t, 1, 2, 3, 4, 5, 6)
		if isClosed(lost) {
			t.Error("the connection has ended")
		}
	})
}

func TestRareReportsOpenNoConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, testConfig())
		for length := range int64(4) {
			time.Sleep(frequentReports + time.Millisecond)
			if w.acknowledge(t, length) != nil {
				t.Fatal("a rare report has used a standing connection")
			}
		}
		w.wantReports(t, 0, 1, 2, 3)
	})
}

// A lost report would leave a commit waiting until the next one. However the connection ends, the caller learns of it,
// and its next report arrives.
func TestLostReportIsNoticed(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *world){
		"unused":                     func(_ *testing.T, w *world) { time.Sleep(w.server.cfg.IdleTimeout + time.Second) },
		"disconnected":               func(_ *testing.T, w *world) { w.server.Disconnect() },
		"another call has timed out": func(_ *testing.T, w *world) { w.peer.closeIdleConns() },
		"refused": func(t *testing.T, w *world) {
			w.h.change(func() { w.h.refusal = ErrBusy })
			w.acknowledge(t, 4)
			w.h.change(func() { w.h.refusal = nil })
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, testConfig())
				lost := w.openReports(t)
				end(t, w)
				if !isClosed(lost) {
					t.Fatal("the caller has not been told")
				}
				if w.acknowledge(t, 4) != nil {
					t.Error("the repeated report has not waited for a reply")
				}
				time.Sleep(reopenPause + frequentReports/2)
				w.openReports(t)
				w.wantReports(t, 1, 2, 3, 4, 1, 2, 3)
			})
		})
	}
}

// Without a standing connection, each report is a request.
func TestReportsWithoutStandingConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, testConfig())
		synctest.Wait()
		routes := w.server.http.Handler
		attempts := 0
		w.server.http.Handler = http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
			if !strings.HasPrefix(r.URL.Path, "/v1/reports/") {
				routes.ServeHTTP(out, r)
				return
			}
			attempts++
			http.NotFound(out, r)
		})
		for length := range int64(5) {
			if w.acknowledge(t, length) != nil {
				t.Fatal("a report has not waited for its reply")
			}
			time.Sleep(frequentReports)
		}
		w.wantReports(t, 0, 1, 2, 3, 4)
		if attempts == 0 {
			t.Error("no attempt to open a standing connection was made")
		}
	})
}

func TestCloseEndsReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, testConfig())
		lost := w.openReports(t)
		w.peer.Close()
		if _, err := w.peer.Acknowledge(t.Context(), "r", reportedLog, 4); !errors.Is(err, errClosed) || !isClosed(lost) {
			t.Errorf("a report after Close: %v; the connection has ended: %v", err, isClosed(lost))
		}
	})
}

func TestBadReportsEndTheConnection(t *testing.T) {
	const good = reportedLog + " 7\n"
	for name, bad := range map[string]string{
		"cut off":   reportedLog + " 12",
		"negative":  reportedLog + " -1\n" + good,
		"too large": reportedLog + " 9223372036854775807\n" + good,
		"no length": reportedLog + "\n" + good,
		"no log":    "../secret 8\n" + good,
		"too long":  strings.Repeat("x", maxReportLine) + good,
	} {
		var lengths []int64
		err := receiveReports(strings.NewReader(good+bad), func(_ string, length int64) error {
			lengths = append(lengths, length)
			return nil
		})
		if err == nil || !slices.Equal(lengths, []int64{7}) {
			t.Errorf("%s: lengths %v, error %v", name, lengths, err)
		}
	}
}
