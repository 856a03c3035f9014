//go:build e2e

package agent

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"mars/internal/testkit/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// pair is an agent and its client, joined by a pipe.
func pair(t *testing.T) (*Client, context.Context) {
	t.Helper()
	guest, host := net.Pipe()
	served := make(chan error, 1)
	go func() { served <- Serve(guest) }()
	c := NewClient(host)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	t.Cleanup(func() {
		cancel()
		host.Close()
		if err := <-served; err != nil {
			t.Errorf("Serve: %v", err)
		}
		<-c.gone
	})
	if err := c.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	return c, ctx
}

func TestRun(t *testing.T) {
	c, ctx := pair(t)
	for _, tc := range []struct {
		name string
		args []string
		want Result
		err  string
	}{
		{"output", []string{"sh", "-c", "echo out; echo err >&2; exit 3"}, Result{"out\n", "err\n", 3}, ""},
		{"signal", []string{"sh", "-c", "kill -9 $$"}, Result{"", "", -9}, ""},
		{"no such program", []string{"/no/such/program"}, Result{}, "no such file"},
		{"no command", nil, Result{}, "no command"},
		{"much output", []string{"sh", "-c", "yes | head -c 100000"}, Result{strings.Repeat("y\n", 50000), "", 0}, ""},
		{"a child keeps the output open", []string{"sh", "-c", "sleep 5 & echo x"}, Result{"x\n", "", 0}, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got, err := c.Do(ctx, Request{Op: OpRun, Args: tc.args})
			if (tc.err == "" && err != nil) || (tc.err != "" && (err == nil || !strings.Contains(err.Error(), tc.err))) {
				t.Fatalf("error %v, want %q", err, tc.err)
			}
			if got != tc.want {
				t.Fatalf("got %.200q %q %d, want %.200q %q %d", got.Stdout, got.Stderr, got.Code, tc.want.Stdout, tc.want.Stderr, tc.want.Code)
			}
		})
	}
	if _, err := c.Do(ctx, Request{Op: "dance"}); err == nil || !strings.Contains(err.Error(), `"dance"`) {
		t.Fatalf("unknown operation: %v", err)
	}
}

func TestLinesAndSignal(t *testing.T) {
	c, ctx := pair(t)
	lines := make(chan string, 10)
	call := c.Start(Request{Op: OpRun, Args: []string{"sh", "-c", "echo a; printf b; echo c; exec sleep 60"}}, func(s string) { lines <- s })
	for _, want := range []string{"a", "bc"} {
		if got := <-lines; got != want {
			t.Fatalf("line %q, want %q", got, want)
		}
	}
	// Other requests are answered meanwhile.
	if r, err := c.Do(ctx, Request{Op: OpRun, Args: []string{"echo", "beside"}}); err != nil || r.Stdout != "beside\n" {
		t.Fatalf("%v %v", r, err)
	}
	if err := call.Signal(ctx, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if r, err := call.Wait(ctx); err != nil || r.Code != -int(syscall.SIGTERM) {
		t.Fatalf("%+v %v", r, err)
	}
	if err := call.Signal(ctx, syscall.SIGTERM); err == nil {
		t.Fatal("a command that has ended took a signal")
	}
}

func TestFiles(t *testing.T) {
	c, ctx := pair(t)
	name := filepath.Join(t.TempDir(), "f")
	data := []byte(strings.Repeat("0123456789\x00", 5000))
	if _, err := c.Do(ctx, Request{Op: OpWrite, Path: name, Data: data, Mode: 0o600}); err != nil {
		t.Fatal(err)
	}
	if st, err := os.Stat(name); err != nil || st.Mode() != 0o600 {
		t.Fatalf("%v %v", st, err)
	}
	if r, err := c.Do(ctx, Request{Op: OpRead, Path: name}); err != nil || r.Stdout != string(data) {
		t.Fatalf("%d bytes, %v", len(r.Stdout), err)
	}
	if _, err := c.Do(ctx, Request{Op: OpRead, Path: name + ".no"}); err == nil {
		t.Fatal("a missing file was read")
	}
}

// TestGone: when a machine has ended, pending and new requests return an error.
func TestGone(t *testing.T) {
	guest, host := net.Pipe()
	c := NewClient(host)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	go func() {
		buf := make([]byte, 1000)
		_, _ = guest.Read(buf)
		guest.Close()
	}()
	if _, err := c.Do(ctx, Request{Op: OpRun, Args: []string{"true"}}); err == nil || !strings.Contains(err.Error(), "gone") {
		t.Fatalf("got %v", err)
	}
	testutil.WaitFor(t, testutil.Timeout, "the reader has ended", func() bool {
		select {
		case <-c.gone:
			return true
		default:
			return false
		}
	})
	if err := c.Ready(ctx); err == nil {
		t.Fatal("ready without an agent")
	}
	if _, err := c.Do(ctx, Request{Op: OpRun}); err == nil {
		t.Fatal("a request to nobody succeeded")
	}
	if n := len(c.calls); n > 0 {
		t.Fatalf("%d requests are remembered", n)
	}
	host.Close()
}

// TestMalformed: invalid input from the client returns an error and runs nothing.
func TestMalformed(t *testing.T) {
	for in, want := range map[string]string{
		"":                          "",
		"{":                         "unexpected EOF",
		"hello\n":                   "invalid character",
		`{"id":"x"}`:                "cannot unmarshal",
		`{"id":1,"op":"run"}` + "]": "invalid character",
	} {
		var out strings.Builder
		err := Serve(struct {
			io.Reader
			io.Writer
		}{strings.NewReader(in), &out})
		if (want == "" && err != nil) || (want != "" && (err == nil || !strings.Contains(err.Error(), want))) {
			t.Errorf("%q: %v, want %q", in, err, want)
		}
	}
}
