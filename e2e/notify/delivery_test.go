//go:build e2e

package notify

import (
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// token is the secret part of the URLs.
const token = "T0KEN-0F-THE-H00K"

// webhook is a server that works, fails, hangs or redirects.
type webhook struct {
	url string

	mu       sync.Mutex
	mode     string
	accepted []string
}

func newWebhook(t *testing.T, mode string) *webhook {
	w := &webhook{mode: mode}
	server := httptest.NewServer(w)
	t.Cleanup(server.Close)
	w.url = server.URL + "/" + token
	return w
}

func (w *webhook) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	w.mu.Lock()
	mode := w.mode
	if mode == "work" {
		w.accepted = append(w.accepted, string(body))
	}
	w.mu.Unlock()
	switch mode {
	case "fail":
		http.Error(out, r.URL.Path, http.StatusServiceUnavailable)
	case "hang":
		<-r.Context().Done()
	case "redirect":
		http.Redirect(out, r, r.URL.Path+"/moved", http.StatusFound)
	}
}

func (w *webhook) set(mode string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mode = mode
}

// count returns the number of accepted requests with a text.
func (w *webhook) count(text string) (count int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, body := range w.accepted {
		if strings.Contains(body, text) {
			count++
		}
	}
	return count
}

// wantNoToken searches the journal, the outputs of commands and all files of the root.
func wantNoToken(n *rig.Node, outputs ...string) {
	n.T.Helper()
	printed, _ := n.Marsd("--print").CombinedOutput()
	report, _, _ := n.Try("status", "--json")
	outputs = append(outputs, n.Log(), string(printed), report)
	_ = filepath.WalkDir(n.Root(), func(path string, entry fs.DirEntry, err error) error { // files can vanish
		if link, err := os.Readlink(path); err == nil {
			outputs = append(outputs, link)
		} else if entry != nil && entry.Type().IsRegular() {
			content, _ := os.ReadFile(path)
			outputs = append(outputs, string(content))
		}
		return nil
	})
	if i := slices.IndexFunc(outputs, func(text string) bool { return strings.Contains(text, token) }); i >= 0 {
		n.T.Errorf("%s reveals the URL: %.2000q", n.Name, outputs[i])
	}
}

// TestBadServers: servers that fail, hang and redirect cause warnings, and hold up no other destination.
func TestBadServers(t *testing.T) {
	long(t)
	good := newWebhook(t, "work")
	bad := []*webhook{newWebhook(t, "fail"), newWebhook(t, "hang"), newWebhook(t, "redirect")}
	c := newCluster(t, 2, "", nil)
	a, b := c.Nodes[0], c.Nodes[1]
	configure(a, to(good.url, bad[0].url, bad[1].url, bad[2].url))
	b.Adm("pause-replay", "r0")
	a.WaitFor("the good server has the message", func() bool { return good.count("replay is paused") == 1 })
	b.WaitFor("warns of a destination", func() bool { return warnsOfDestination(b) })

	out, errs, code := a.Try("notify-test")
	for _, want := range []string{"has accepted", "HTTP 503", "in time", "redirects"} {
		if code == 0 || !strings.Contains(out+errs, want) {
			t.Errorf("notify-test lacks %q, or succeeds: %s%s", want, out, errs)
		}
	}
	wantNoToken(a, out, errs)
	wantNoToken(b)

	for _, w := range bad {
		w.set("work")
	}
	for _, w := range bad {
		a.WaitFor("repeats the message", func() bool { return w.count("replay is paused") == 1 })
	}
	b.WaitFor("ends its warnings", func() bool { return !warnsOfDestination(b) })

	configure(a, "")
	a.WaitFor("removes its state", func() bool {
		files, _ := filepath.Glob(a.Root() + "/local-hosta/outbox-*")
		return len(files) == 0
	})
}

// TestQueueSurvivesKillOnFullRoot: the message is composed while no block is free, and its problem is over when marsd
// starts again.
func TestQueueSurvivesKillOnFullRoot(t *testing.T) {
	long(t)
	hook := newWebhook(t, "fail")
	c := newCluster(t, 2, "", nil, rig.WithMars(64*rig.MiB, 0))
	a := c.Nodes[0]
	if !a.HasOwnSpace() {
		testutil.Skip(t, "/mars is no file system of its own")
	}
	configure(a, to(hook.url))
	awaitSender(a, a)
	fill := &rig.Fill{N: a}
	fill.Set(64 * rig.MiB)
	rest, err := os.OpenFile(fill.Path(), os.O_WRONLY|os.O_APPEND|os.O_SYNC, 0)
	for err == nil {
		_, err = rest.Write(make([]byte, 1024))
	}
	rest.Close()
	a.WaitFor("tries to send", func() bool { return strings.Contains(a.Log(), "a notification has failed") })
	a.Kill()
	fill.Remove()
	hook.set("work")
	a.Start()
	a.WaitFor("delivers the old message", func() bool { return hook.count(`"kind":"problem"`) > 0 })
	t.Logf("%d messages name the full file system", hook.count("hosta"))
}

// TestAnotherNodeDelivers: only the program of the sender is broken.
func TestAnotherNodeDelivers(t *testing.T) {
	long(t)
	in := newInbox(t)
	filter := in.program + "-filter"
	rig.WriteFile(t, filter, 0o700, "#!/bin/sh\nread -r line\ncase $line in *'\"node\":\"hosta\"'*) exit 1; esac\n"+
		"printf '%s\\n' \"$line\" | "+in.program+"\n")
	c := newCluster(t, 2, to(filter), nil)
	a, b := c.Nodes[0], c.Nodes[1]
	awaitSender(b, a)
	b.Adm("pause-replay", "r0")
	b.WaitFor("announces the problem and the failure", func() bool {
		all := texts(in.messages())
		return strings.Contains(all, "replay is paused") && strings.Contains(all, "hosta cannot send notifications")
	})
}

func TestHeartbeat(t *testing.T) {
	long(t)
	monitor, in := newWebhook(t, "work"), newInbox(t)
	c := newCluster(t, 2, to(in.program)+"notify-heartbeat = "+monitor.url, nil)
	a, b := c.Nodes[0], c.Nodes[1]
	a.WaitFor("sends heartbeats", func() bool { return monitor.count("") >= 2 })

	in.wantNoMore(0, b)
	before := monitor.count("")
	b.Adm("pause-fetch", "r0") // a further problem takes as long as a heartbeat
	b.Adm("detach", "r0")
	a.WaitFor("announces it", func() bool { return len(in.messages()) > 1 })
	if after := monitor.count(""); after > before+1 { // one can have been on its way
		t.Errorf("%d heartbeats during a problem", after-before)
	}
	before = monitor.count("")
	b.Adm("up", "r0")
	a.WaitFor("sends heartbeats again", func() bool { return monitor.count("") > before })
}

// TestMail uses the mail transfer agent dma, with directories of its own and local delivery.
func TestMail(t *testing.T) {
	long(t)
	dma := testutil.Program(t, "dma")
	unshare := testutil.Program(t, "unshare")
	if os.Geteuid() != 0 {
		testutil.Skip(t, "a mount namespace needs root")
	}
	dir := rig.WorkDir(t)
	rig.WriteFile(t, dir+"/etc/dma.conf", 0o644, "MAILNAME localhost\nALIASES /etc/dma/aliases\n")
	rig.WriteFile(t, dir+"/etc/aliases", 0o644, "")
	rig.Tool(t, "install", "-d", "-m", "2775", "-g", "mail", dir+"/mail", dir+"/spool", dir+"/bin")
	rig.Tool(t, "ln", "-s", dma, dir+"/bin/sendmail")
	const mounts = `mount --bind "$0/etc" /etc/dma && mount --bind "$0/mail" /var/mail && mount --bind "$0/spool" /var/spool/dma && exec "$@"`
	c := newCluster(t, 2, to("mailto:nobody"), func(n *rig.Node) {
		n.Enter = []string{unshare, "-m", "sh", "-c", mounts, dir}
		n.Env = append(n.Env, "PATH="+dir+"/bin:"+os.Getenv("PATH"))
	})
	a, b := c.Nodes[0], c.Nodes[1]
	awaitMail := func(text string) {
		t.Helper()
		a.WaitFor("the mailbox has "+text, func() bool {
			mailbox, _ := os.ReadFile(dir + "/mail/nobody")
			return strings.Contains(string(mailbox), text)
		})
	}
	awaitSender(b, a)
	rig.WantSaid(b, 0, "mailto:nobody has accepted", "notify-test")
	awaitMail("\nSubject: MARS test message from hostb\n")
	b.Adm("pause-replay", "r0")
	awaitMail("action: on hostb: marsadm resume-replay r0")
}
