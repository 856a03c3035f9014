//go:build e2e

package status

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/realnode"
	"mars/internal/testkit/testutil"
)

// Browser is a headless Chromium. It is controlled through the DevTools protocol over pipes: JSON
// messages that end with a zero byte.
type Browser struct {
	t       testing.TB
	in      io.WriteCloser
	out     *bufio.Reader
	id      int
	session string
	Faults  []string // log entries and exceptions of the page
}

// message is a request, a response or an event.
type message struct {
	ID      int             `json:"id,omitempty"`
	Session string          `json:"sessionId,omitempty"`
	Method  string          `json:"method,omitempty"`
	Params  any             `json:"params,omitempty"`
	Result  json.RawMessage `json:"result,omitempty"`
	Error   *struct {
		Message string `json:"message"`
	} `json:"error,omitempty"`
}

// NewBrowser starts Chromium. It skips the test if Chromium is not installed.
func NewBrowser(t testing.TB) *Browser {
	t.Helper()
	program, err := exec.LookPath("chromium")
	if err != nil {
		testutil.Missing(t, "chromium")
	}
	args := []string{"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync",
		"--hide-scrollbars", "--remote-debugging-pipe", "--user-data-dir=" + filepath.Join(rig.WorkDir(t), "profile")}
	if os.Geteuid() == 0 {
		args = append(args, "--no-sandbox") // Chromium refuses to start as root with its sandbox
	}
	cmd := exec.Command(program, args...)
	read, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	out, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.ExtraFiles = []*os.File{read, write} // file descriptors 3 and 4
	if err := realnode.Spawn(cmd); err != nil {
		t.Fatal(err)
	}
	read.Close()
	write.Close()
	b := &Browser{t: t, in: in, out: bufio.NewReader(out)}
	t.Cleanup(func() {
		in.Close() // ends Chromium
		timer := time.AfterFunc(realnode.StopLimit, func() { _ = cmd.Process.Kill() })
		_ = cmd.Wait() // its exit code does not matter
		timer.Stop()
		out.Close()
	})
	if err := out.SetReadDeadline(time.Now().Add(10 * time.Minute)); err != nil {
		t.Fatal(err)
	}
	b.NewTab()
	return b
}

// NewTab opens an empty tab and returns its session. Further calls go to that tab.
func (b *Browser) NewTab() string {
	b.t.Helper()
	b.session = ""
	var target struct {
		ID      string `json:"targetId"`
		Session string `json:"sessionId"`
	}
	b.call(&target, "Target.createTarget", map[string]any{"url": "about:blank"})
	b.call(&target, "Target.attachToTarget", map[string]any{"targetId": target.ID, "flatten": true})
	b.session = target.Session
	for _, domain := range []string{"Page", "Runtime", "Log"} {
		b.call(nil, domain+".enable", nil)
	}
	return b.session
}

// call sends a request and waits for its response.
func (b *Browser) call(result any, method string, params map[string]any) {
	b.t.Helper()
	b.id++
	text, err := json.Marshal(message{ID: b.id, Session: b.session, Method: method, Params: params})
	if err == nil {
		_, err = b.in.Write(append(text, 0))
	}
	for err == nil {
		var line []byte
		if line, err = b.out.ReadBytes(0); err != nil {
			break
		}
		var m message
		if err = json.Unmarshal(line[:len(line)-1], &m); err != nil {
			break
		}
		if m.Method == "Log.entryAdded" || m.Method == "Runtime.exceptionThrown" {
			b.Faults = append(b.Faults, string(line[:len(line)-1]))
		}
		switch {
		case m.ID != b.id:
		case m.Error != nil && strings.Contains(m.Error.Message, "context"): // the page was reloaded meanwhile
			b.call(result, method, params)
			return
		case m.Error != nil:
			err = errors.New(m.Error.Message)
		case result == nil:
			return
		default:
			if err = json.Unmarshal(m.Result, result); err == nil {
				return
			}
		}
	}
	b.t.Fatalf("%s: %v", method, err)
}

// Open loads a page and waits until it is complete.
func (b *Browser) Open(url string) {
	b.t.Helper()
	b.call(nil, "Page.navigate", map[string]any{"url": url})
	b.WaitFor(url+" is loaded", `document.readyState == "complete" && location.href != "about:blank"`)
}

// NoScripts disables JavaScript.
func (b *Browser) NoScripts() {
	b.t.Helper()
	b.call(nil, "Emulation.setScriptExecutionDisabled", map[string]any{"value": true})
}

// Eval evaluates a JavaScript expression.
func (b *Browser) Eval(expression string) any {
	b.t.Helper()
	var r struct {
		Result struct {
			Value any `json:"value"`
		} `json:"result"`
		Exception json.RawMessage `json:"exceptionDetails"`
	}
	b.call(&r, "Runtime.evaluate", map[string]any{"expression": expression, "returnByValue": true})
	if r.Exception != nil {
		b.t.Fatalf("%s: %s", expression, r.Exception)
	}
	return r.Result.Value
}

// Text returns the visible text of the page.
func (b *Browser) Text() string {
	b.t.Helper()
	text, _ := b.Eval("document.body?.innerText").(string)
	return strings.Join(strings.Fields(text), " ")
}

// WaitFor waits until a JavaScript expression is true.
func (b *Browser) WaitFor(what, expression string) {
	b.t.Helper()
	defer func() {
		if b.t.Failed() {
			b.t.Logf("the page says: %s", b.Text())
		}
	}()
	testutil.WaitFor(b.t, rig.WaitLimit, what, func() bool { return b.Eval(expression) == true })
}

// Shows waits until the page shows all texts, without a reload.
func (b *Browser) Shows(texts ...string) {
	b.t.Helper()
	last := ""
	defer func() {
		if b.t.Failed() {
			b.t.Logf("the page says: %s", last)
		}
	}()
	for _, text := range texts {
		testutil.WaitFor(b.t, rig.WaitLimit, "the page shows "+text, func() bool { last = b.Text(); return strings.Contains(last, text) })
	}
}

// Size sets the size of the window and its colour scheme, light or dark.
func (b *Browser) Size(width, height int, scheme string) {
	b.t.Helper()
	b.call(nil, "Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600})
	b.call(nil, "Emulation.setEmulatedMedia", map[string]any{"features": []map[string]string{{"name": "prefers-color-scheme", "value": scheme}}})
}

// cutElements is a JavaScript expression for the texts that are wider or higher than the element that has them.
const cutElements = `[...document.querySelectorAll("p, li, dd, td, th, h2, h3")].filter(e => e.checkVisibility() &&
	(e.scrollWidth > e.clientWidth + 1 || (getComputedStyle(e).overflowY != "visible" && e.scrollHeight > e.clientHeight))
).map(e => e.textContent).join("; ")`

// WantAllVisible checks that the page fits the width of the window, and that no text is cut off.
func (b *Browser) WantAllVisible(width int) {
	b.t.Helper()
	if got := b.Eval("document.documentElement.scrollWidth"); got != float64(width) {
		b.t.Errorf("the page is %v pixels wide, want %d", got, width)
	}
	if cut := b.Eval(cutElements); cut != "" {
		b.t.Errorf("at a width of %d pixels these texts do not fit: %s", width, cut)
	}
}

// Picture writes a screenshot into the directory MARS_PICTURES, if that is set.
func (b *Browser) Picture(name string) {
	b.t.Helper()
	dir := os.Getenv("MARS_PICTURES")
	if dir == "" {
		return
	}
	var shot struct{ Data string }
	b.call(&shot, "Page.captureScreenshot", nil)
	png, err := base64.StdEncoding.DecodeString(shot.Data)
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, name+".png"), png, 0o644)
	}
	if err != nil {
		b.t.Fatal(err)
	}
}
