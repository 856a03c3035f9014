package notifier

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"mime"
	"mime/quotedprintable"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"mars/cluster/model/message"
	"mars/internal/format/conf"
	"mars/internal/testkit/testutil"
)

const markup = "ä\"}, <!channel> @all [a](b) $(id)\r\nBcc: other\nMARS_X=1\x00"

var sampleMessage = &message.Notice{Subject: markup, Text: markup + "\n.\nend", Kind: message.NoticeProblem, Level: "WARNING"}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func destination(t *testing.T, word string) conf.Destination {
	list, err := conf.ParseDestinations([]string{word}, "")
	mustSucceed(t, err)
	return list[0]
}

func TestWebhookGetsText(t *testing.T) {
	got := make(chan message.Notice, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var m message.Notice
		if err := json.NewDecoder(r.Body).Decode(&m); err != nil || r.Method != http.MethodPost || r.Header.Get("Content-Type") != "application/json" {
			t.Errorf("%s %v: %v", r.Method, r.Header, err)
		}
		got <- m
	}))
	defer server.Close()
	_, err := deliver(t.Context(), webClient{}, destination(t, server.URL), sampleMessage)
	mustSucceed(t, err)
	m := <-got
	if m.Subject != markup || !strings.Contains(m.Text, "&lt;!channel&gt;") || strings.Contains(m.Text, "@all") || strings.Contains(m.Text, "](") {
		t.Errorf("%+v", m)
	}
}

func TestErrorsHideURL(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/hidden/fail":
			http.Error(w, r.URL.Path, http.StatusInternalServerError)
		case "/hidden/redirect":
			http.Redirect(w, r, "/hidden/target", http.StatusTemporaryRedirect)
		case "/hidden/abort":
			panic(http.ErrAbortHandler)
		case "/hidden/hang":
			io.Copy(io.Discard, r.Body)
			cancel()
			<-r.Context().Done()
		default:
			t.Errorf("%s is requested", r.URL.Path)
		}
	})
	server := httptest.NewServer(handler)
	defer server.Close()
	untrusted := httptest.NewUnstartedServer(handler)
	untrusted.Config.ErrorLog = log.New(io.Discard, "", 0)
	untrusted.StartTLS()
	defer untrusted.Close()
	for _, tt := range [][2]string{
		{server.URL + "/hidden/fail", "HTTP 500"},
		{server.URL + "/hidden/redirect", "redirects"},
		{server.URL + "/hidden/abort", "closed the connection"},
		{untrusted.URL + "/hidden", "certificate"},
		{server.URL + "/hidden/hang", "in time"}, // the last one, because it ends ctx
	} {
		output, err := deliver(ctx, webClient{}, destination(t, tt[0]), sampleMessage)
		if err == nil || !strings.Contains(err.Error(), tt[1]) || strings.Contains(err.Error(), "hidden") || strings.Contains(err.Error(), "127.") || output != "" {
			t.Errorf("%s: %v, %q", tt[0], err, output)
		}
	}
}

func TestProxy(t *testing.T) {
	target := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the proxy is bypassed") }))
	defer target.Close()
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodConnect || r.Header.Get("Proxy-Authorization") == "":
			w.WriteHeader(http.StatusProxyAuthRequired)
		case r.URL.Path != "/allowed":
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer proxy.Close()
	address := proxy.Listener.Addr().String()
	setting, err := conf.ParseProxy("http://user:hidden@" + address)
	mustSucceed(t, err)
	route := "through the proxy " + address + " of notify-proxy: "
	for url, want := range map[string]string{
		target.URL + "/allowed":                                  "<nil>",
		target.URL + "/hidden":                                   route + "the server answers HTTP 403 Forbidden",
		"https://" + target.Listener.Addr().String() + "/hidden": route + "the proxy answers HTTP 407 Proxy Authentication Required",
	} {
		_, err := deliver(t.Context(), webClient{proxy: setting}, destination(t, url), sampleMessage)
		if got := fmt.Sprint(err); got != want {
			t.Errorf("%s: %s, want %s", url, got, want)
		}
	}
}

func TestRetryAfter(t *testing.T) {
	const serverTime = "Mon, 04 Jan 2010 10:00:00 GMT"
	for _, tt := range []struct {
		code  int
		value string
		want  time.Duration
	}{
		{429, "30", 30 * time.Second},
		{503, "Mon, 04 Jan 2010 10:02:00 GMT", 2 * time.Minute},
		{429, "Mon, 04 Jan 2010 09:00:00 GMT", 0},
		{429, "9999999999999999999", time.Hour},
		{429, "-5", 0},
		{429, "", 0},
		{400, "30", 0},
	} {
		response := &http.Response{StatusCode: tt.code, Header: http.Header{"Retry-After": {tt.value}, "Date": {serverTime}}}
		if got := retryAfter(response); got != tt.want {
			t.Errorf("%d with %q: %v, want %v", tt.code, tt.value, got, tt.want)
		}
	}
}

func TestEncodedSubjectHasShortLines(t *testing.T) {
	for line := range strings.SplitSeq(subjectHeader("MARS CRITICAL: ä"+strings.Repeat(" db is down", 12)), "\n") {
		if len(line) > 76 {
			t.Errorf("%d characters: %s", len(line), line)
		}
	}
}

func TestMailHasOnlyItsHeaders(t *testing.T) {
	parsed, err := mail.ReadMessage(bytes.NewReader(mailText("ops@example.org", sampleMessage)))
	mustSucceed(t, err)
	subject, err := new(mime.WordDecoder).DecodeHeader(parsed.Header.Get("Subject"))
	mustSucceed(t, err)
	if len(parsed.Header) != 6 || subject != oneLine(markup) {
		t.Errorf("%q", parsed.Header)
	}
	body, err := io.ReadAll(quotedprintable.NewReader(parsed.Body))
	mustSucceed(t, err)
	if want := strings.ReplaceAll(sampleMessage.Text, "\r", "") + "\n"; string(body) != want {
		t.Errorf("%q, want %q", body, want)
	}
}

// script returns a program, and the directory in which it runs its commands.
func script(t *testing.T, commands string) (conf.Destination, string) {
	dir := t.TempDir()
	text := "#!" + testutil.Program(t, "sh") + "\ncd " + dir + "\n" + commands + "\n"
	mustSucceed(t, os.WriteFile(filepath.Join(dir, "program"), []byte(text), 0o700))
	return destination(t, filepath.Join(dir, "program")), dir
}

func TestProgramGetsJSONAndNoSecret(t *testing.T) {
	t.Setenv("MARS_SECRET", "hidden")
	program, dir := script(t, `read -r line; printf '%s' "$line" >input; printf '%s' "$#$MARS_SECRET$MARS_X$MARS_NOTIFY_SUBJECT" >env`)
	_, err := deliver(t.Context(), webClient{}, program, sampleMessage)
	mustSucceed(t, err)
	input, _ := os.ReadFile(filepath.Join(dir, "input"))
	env, _ := os.ReadFile(filepath.Join(dir, "env"))
	if string(input)+"\n" != string(encode(sampleMessage)) || string(env) != "0"+oneLine(markup) {
		t.Errorf("input %q, environment %q", input, env)
	}
}

func TestOutputStaysOutOfError(t *testing.T) {
	program, _ := script(t, "echo hidden >&2; exit 3")
	output, err := deliver(t.Context(), webClient{}, program, sampleMessage)
	if output != "hidden" || err == nil || !strings.HasSuffix(err.Error(), "exit status 3") {
		t.Errorf("%q, %v", output, err)
	}
}

func TestTimeoutKillsChildren(t *testing.T) {
	program, dir := script(t, testutil.Program(t, "sleep")+" 600 & echo $! >new; "+testutil.Program(t, "mv")+" new pid; wait")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		_, err := deliver(ctx, webClient{}, program, sampleMessage)
		ended <- err
	}()
	var pid []byte
	testutil.WaitFor(t, time.Minute, "the child runs", func() bool {
		pid, _ = os.ReadFile(filepath.Join(dir, "pid"))
		return len(pid) > 0
	})
	cancel()
	if err := <-ended; !errors.Is(err, errTimeout) {
		t.Error(err)
	}
	testutil.WaitFor(t, time.Minute, "the child has ended", func() bool {
		line, _ := os.ReadFile("/proc/" + strings.TrimSpace(string(pid)) + "/cmdline")
		return len(line) == 0
	})
}

// Most versions of sendmail need a setgid helper, a spool directory and a socket.
func TestUnitLetsSendmailWork(t *testing.T) {
	unit, err := os.ReadFile("../../../packaging/systemd/marsd.service")
	mustSucceed(t, err)
	sandbox := regexp.MustCompile(`(?m)^(NoNewPrivileges|DynamicUser|CapabilityBoundingSet|ReadOnlyPaths|SystemCall\w+|Restrict\w+|Protect\w+|Private\w+)=`)
	if option := sandbox.Find(unit); option != nil {
		t.Errorf("%s can break sendmail", option)
	}
}
