//go:build e2e

package services

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/sys/nbdclient"
)

// standInSocket is an environment variable. If it is set, this test binary acts as systemctl: it sends its arguments to
// the test that listens on that socket, and prints the answer.
const standInSocket = "MARS_E2E_SYSTEMCTL"

func init() {
	name := os.Getenv(standInSocket)
	if name == "" {
		return
	}
	var answer struct {
		Code int
		Text string
	}
	c, err := net.Dial("unix", name)
	if err == nil {
		err = json.NewEncoder(c).Encode(os.Args[1:])
	}
	if err == nil {
		err = json.NewDecoder(c).Decode(&answer)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Fprint(os.Stderr, answer.Text)
	os.Exit(answer.Code)
}

// diary records the events of the services on all nodes in order.
type diary struct {
	mu    sync.Mutex
	lines []string
}

func (d *diary) note(format string, args ...any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lines = append(d.lines, fmt.Sprintf(format, args...))
}

// since returns the events from the first n on, and the present number of events.
func (d *diary) since(n int) (string, int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return strings.Join(d.lines[n:], "; "), len(d.lines)
}

// standIn replaces systemd on one node. It knows the units as of the last daemon-reload. A service with
// "ExecStart=hold" simulates a program that opens the device, increments a counter in the first block, and closes it
// when stopped. A path unit runs the program of its service when its file is modified.
type standIn struct {
	n     *rig.Node
	diary *diary
	dir   string // directory of the units

	mu     sync.Mutex
	loaded map[string]string
	active map[string]bool
	held   *nbdclient.Client
	stuck  bool                 // the service cannot be stopped
	calm   bool                 // a missing device is not recorded
	seen   map[string]time.Time // when the files of path units were last modified

	wg   sync.WaitGroup
	stop chan struct{}
}

func newStandIn(n *rig.Node, d *diary) *standIn {
	n.T.Helper()
	s := &standIn{n: n, diary: d, dir: n.Path("units"), loaded: map[string]string{}, active: map[string]bool{}, seen: map[string]time.Time{}, stop: make(chan struct{})}
	for _, dir := range []string{s.dir, n.Path("etc/systemd-templates")} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			n.T.Fatal(err)
		}
	}
	self, err := os.Executable()
	if err != nil {
		n.T.Fatal(err)
	}
	socket := n.Path("systemctl.sock")
	rig.WriteFile(n.T, n.Path("systemctl"), 0o755, "#!/bin/sh\n"+standInSocket+"="+socket+" exec "+self+" \"$@\"\n")
	n.Env = []string{"PATH=" + n.Dir + ":" + os.Getenv("PATH"), "SYSTEMD_TARGET_DIR=" + s.dir, "ETC_MARSADM=" + n.Path("etc"), "MARS_PATH=" + n.Path("etc")}
	l, err := net.Listen("unix", socket)
	if err != nil {
		n.T.Fatal(err)
	}
	s.wg.Add(2)
	go s.serve(l)
	go s.watch()
	n.T.Cleanup(func() {
		close(s.stop)
		l.Close()
		s.wg.Wait()
		s.drop()
	})
	return s
}

func (s *standIn) serve(l net.Listener) {
	defer s.wg.Done()
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		s.wg.Go(func() {
			defer c.Close()
			var args []string
			if err := json.NewDecoder(bufio.NewReader(c)).Decode(&args); err != nil {
				return
			}
			code, text := s.systemctl(args)
			_ = json.NewEncoder(c).Encode(map[string]any{"Code": code, "Text": text})
		})
	}
}

func (s *standIn) systemctl(args []string) (code int, text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	verb, unit := args[0], args[len(args)-1]
	if verb == "daemon-reload" {
		s.loaded = map[string]string{}
		list, _ := filepath.Glob(filepath.Join(s.dir, "*"))
		for _, f := range list {
			if b, err := os.ReadFile(f); err == nil {
				s.loaded[filepath.Base(f)] = string(b)
			}
		}
		return 0, ""
	}
	body, known := s.loaded[unit]
	if !known {
		return 5, "Unit " + unit + " not found.\n"
	}
	holds := strings.Contains(body, "ExecStart=hold")
	switch {
	case verb == "start" && holds:
		return s.hold(unit)
	case verb == "stop" && holds:
		return s.letGo(unit)
	case verb == "start" || verb == "stop":
		if verb == "start" && !s.active[unit] {
			s.seen[unit] = modified(body) // ignore earlier modifications
		}
		s.active[unit] = verb == "start"
	}
	return 0, ""
}

// hold starts the service. The device must exist.
func (s *standIn) hold(unit string) (int, string) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	var b [1]byte
	if s.held != nil {
		if err := s.held.Read(ctx, b[:], 0); err == nil {
			return 0, "" // already running
		}
		s.held.Close()
		s.held = nil
	}
	c, err := nbdclient.Dial(ctx, nbdclient.Options{Network: "unix", Address: s.n.Socket("r0"), Export: "r0"})
	if err == nil {
		if err = c.Read(ctx, b[:], 0); err == nil {
			b[0]++
			err = c.Write(ctx, b[:], 0)
		}
		if err != nil {
			c.Close()
		}
	}
	if err != nil {
		if !s.calm {
			s.diary.note("%s has no device: %v", s.n.Name, err)
		}
		return 1, "Job for " + unit + " failed.\n"
	}
	s.held, s.active[unit] = c, true
	s.diary.note("%s starts run %d", s.n.Name, b[0])
	return 0, ""
}

// letGo stops the service. The device must still accept its last write.
func (s *standIn) letGo(unit string) (int, string) {
	if s.held == nil {
		return 0, ""
	}
	if s.stuck {
		return 1, "Job for " + unit + " failed.\n"
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	err := s.held.Write(ctx, []byte{1}, 1)
	if err == nil {
		err = s.held.Flush(ctx)
	}
	s.held.Close()
	s.held, s.active[unit] = nil, false
	if err != nil {
		s.diary.note("%s could not write to the device while stopping: %v", s.n.Name, err)
		return 1, err.Error() + "\n"
	}
	s.diary.note("%s stops", s.n.Name)
	return 0, ""
}

// drop simulates a crash of the service.
func (s *standIn) drop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held != nil {
		s.held.Close()
		s.held = nil
	}
}

func (s *standIn) isActive(unit string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.active[unit] && (s.held != nil || !strings.Contains(s.loaded[unit], "ExecStart=hold"))
}

func (s *standIn) setStuck(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stuck = on
}

// setCalm disables the recording of errors while marsd is killed. Commands that it has sent just before may still
// arrive.
func (s *standIn) setCalm(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calm = on
}

// watch simulates path units: it runs their services when files are modified.
func (s *standIn) watch() {
	defer s.wg.Done()
	for {
		select {
		case <-s.stop:
			return
		case <-time.After(20 * time.Millisecond):
		}
		s.mu.Lock()
		run := map[string][]string{}
		for unit, body := range s.loaded {
			if !s.active[unit] || filepath.Ext(unit) != ".path" {
				continue
			}
			if m := modified(body); !m.Equal(s.seen[unit]) {
				s.seen[unit] = m
				run[unit] = strings.Fields(setting(s.loaded[strings.TrimSuffix(unit, ".path")+".service"], "ExecStart"))
			}
		}
		s.mu.Unlock()
		for unit, line := range run {
			if len(line) == 0 {
				s.diary.note("%s: %s has no service", s.n.Name, unit)
				continue
			}
			cmd := exec.Command(line[0], line[1:]...)
			cmd.Env = s.n.Environ()
			if out, err := cmd.CombinedOutput(); err != nil && !s.expected() {
				s.diary.note("%s: %s: %v: %s", s.n.Name, strings.Join(line, " "), err, out)
			}
		}
	}
}

// expected reports whether marsadm may fail at the moment.
func (s *standIn) expected() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stuck || s.calm
}

// modified returns the modification time of the file that a path unit watches.
func modified(body string) time.Time {
	st, err := os.Stat(setting(body, "PathModified"))
	if err != nil {
		return time.Time{}
	}
	return st.ModTime()
}

// setting returns the value of a directive in a unit.
func setting(body, key string) string {
	_, rest, _ := strings.Cut(body, "\n"+key+"=")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}
