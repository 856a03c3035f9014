package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"mars/cluster"
	"mars/cluster/daemon/export"
	"mars/device/nbd"
	"mars/internal/format/nbdproto"
	"mars/internal/sys/linux"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// upgrade replaces the running marsd by another program without an interruption for the users of devices. At SIGUSR2
// the process executes the file that is now installed at the path of its program.
type upgrade struct {
	root    string   // where "marsd reload" leaves its request
	program string   // absolute; "" if it is not known
	args    []string // of the next marsd

	mu sync.Mutex
	// listeners of the predecessor, later those for the successor; by network and address.
	listeners map[string]net.Listener
}

func newUpgrade(root string) *upgrade {
	u := &upgrade{root: root, args: os.Args[1:], listeners: make(map[string]net.Listener)}
	if p, err := exec.LookPath(os.Args[0]); err == nil {
		if p, err = filepath.Abs(p); err == nil {
			u.program = p
		}
	}
	return u
}

// inherit takes over the listeners and device connections of the predecessor, if there was one.
func (u *upgrade) inherit() (export.Handed, error) {
	v := os.Getenv(handoverEnv)
	if v == "" {
		return nil, nil
	}
	os.Unsetenv(handoverEnv)
	fd, err := strconv.Atoi(v)
	if err != nil || fd < 3 {
		return nil, fmt.Errorf("%s=%q is not a descriptor", handoverEnv, v)
	}
	f := os.NewFile(uintptr(fd), "handover")
	defer f.Close()
	b, err := io.ReadAll(f)
	if err != nil {
		return nil, fmt.Errorf("read the list of descriptors from the previous marsd: %w", err)
	}
	h, err := parseHandover(b)
	if err != nil {
		return nil, fmt.Errorf("the list of descriptors from the previous marsd: %w", err)
	}
	for key, fd := range h.Listeners {
		unix.CloseOnExec(fd)
		f := os.NewFile(uintptr(fd), key)
		l, err := net.FileListener(f)
		f.Close()
		if err == nil {
			u.listeners[key] = l
		}
	}
	devices := make(export.Handed)
	for name, list := range h.Devices {
		for _, s := range list {
			unix.CloseOnExec(s.FD)
			r := symlinktree.Resource(name)
			devices[r] = append(devices[r], nbd.Handed{Socket: os.NewFile(uintptr(s.FD), "nbd"), Received: s.Received})
		}
	}
	for name, list := range h.parts() {
		for _, p := range list {
			part := nbd.Handed{Kind: p.Kind, State: p.State, Received: p.Received}
			if p.FD != 0 {
				unix.CloseOnExec(p.FD)
				part.Socket = os.NewFile(uintptr(p.FD), "nbd")
			}
			r := symlinktree.Resource(name)
			devices[r] = append(devices[r], part)
		}
	}
	return devices, nil
}

// listen returns the listener of the predecessor for this address, or a new one.
func (u *upgrade) listen(network, addr string) (net.Listener, error) {
	key := network + " " + addr
	u.mu.Lock()
	defer u.mu.Unlock()
	l := u.listeners[key]
	delete(u.listeners, key)
	if l == nil {
		var err error
		if l, err = net.Listen(network, addr); err != nil {
			return nil, err
		}
	}
	if t, ok := l.(*net.TCPListener); ok {
		return &keptListener{TCPListener: t, keep: func() { u.keep(key, t) }}, nil
	}
	return l, nil
}

// keptListener keeps a copy of its socket for the successor when it is closed.
type keptListener struct {
	*net.TCPListener
	once sync.Once
	keep func()
}

func (l *keptListener) Close() error {
	l.once.Do(l.keep)
	return l.TCPListener.Close()
}

// keep copies the socket of a listener that is about to be closed. Copies that no successor takes are closed with the
// process.
func (u *upgrade) keep(key string, l *net.TCPListener) {
	u.mu.Lock()
	defer u.mu.Unlock()
	f, err := l.File()
	if err != nil {
		return
	}
	defer f.Close()
	if c, err := net.FileListener(f); err == nil {
		u.listeners[key] = c
	}
}

// closeUnused closes listeners of the predecessor that the new settings do not use.
func (u *upgrade) closeUnused() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for key, l := range u.listeners {
		l.Close()
		delete(u.listeners, key)
	}
}

// watch waits for SIGUSR2 and checks the new program. If it can start, watch stops the node, so that run can execute
// the program.
func (u *upgrade) watch(ctx context.Context, usr2 <-chan os.Signal, node *cluster.Node, stop func(), log *slog.Logger) {
	for wait.For(ctx, usr2) == nil {
		args := os.Args[1:]
		if r, ok := openRequest(u.root); ok {
			args = r.Args
		}
		err := u.checkProgram(ctx, args)
		if err == nil {
			err = checkThreads(ctx)
		}
		if err != nil {
			log.Error("no upgrade: the new program does not start", "err", err, "hint", "the running marsd continues; nothing has changed")
			answerRequest(u.root, err.Error())
			continue
		}
		u.args = args
		log.Info("upgrade: stopping to execute the new program", "path", u.program)
		notify("RELOADING=1\nMONOTONIC_USEC=" + strconv.FormatInt(linux.MonotonicTime().Microseconds(), 10))
		node.HandOver()
		stop()
		return
	}
}

// checkTimeout limits the check of a new program. A busy machine can need many seconds to load it. Together with the
// stop of the node, the check has to fit into reloadTimeout.
const checkTimeout = 40 * time.Second

// checkProgram runs the program at u.program with --check: it returns an error if the program does not start or refuses
// the settings.
func (u *upgrade) checkProgram(ctx context.Context, args []string) error {
	if u.program == "" {
		return errors.New("the path of this program is not known: start it by its absolute path")
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	args = append(slices.Clone(args), "--check")
	out, err := exec.CommandContext(ctx, u.program, args...).CombinedOutput()
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("%s %s has not exited within %s; if the machine is busy, repeat the reload",
			u.program, strings.Join(args, " "), checkTimeout)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w: %.1000s", u.program, strings.Join(args, " "), err, out)
	}
	if !strings.Contains(string(out), "marsd") {
		return fmt.Errorf("%s is not marsd", u.program)
	}
	return nil
}

// exec executes the new program in this process and leaves it the listeners and the connections of devices. It returns
// only if that fails.
func (u *upgrade) exec(devices export.Handed) error {
	h := handover{Listeners: make(map[string]int), Devices: make(map[string][]deviceSocket),
		Exports: make(map[string][]exportPart), Snapshots: make(map[string][]exportPart)}
	pass := func(fd int) (int, error) { return unix.FcntlInt(uintptr(fd), unix.F_DUPFD, 3) } // without close-on-exec
	u.mu.Lock()
	defer u.mu.Unlock()
	for key, l := range u.listeners {
		f, err := l.(*net.TCPListener).File()
		if err != nil {
			return err
		}
		if h.Listeners[key], err = pass(int(f.Fd())); err != nil {
			return err
		}
	}
	for r, list := range devices {
		ofSnapshot := strings.Contains(string(r), "@")
		for _, d := range list {
			s := deviceSocket{Received: d.Received}
			if d.Socket != nil {
				var err error
				if s.FD, err = pass(int(d.Socket.Fd())); err != nil {
					return err
				}
			}
			switch {
			case ofSnapshot:
				h.Snapshots[string(r)] = append(h.Snapshots[string(r)], exportPart{s, d.Kind, d.State})
			case d.Kind == nbdproto.HandedKernel:
				h.Devices[string(r)] = append(h.Devices[string(r)], s)
			default:
				h.Exports[string(r)] = append(h.Exports[string(r)], exportPart{s, d.Kind, d.State})
			}
		}
	}
	b, err := json.Marshal(h)
	if err != nil {
		return err
	}
	mem, err := unix.MemfdCreate("marsd-handover", 0)
	if err != nil {
		return err
	}
	f := os.NewFile(uintptr(mem), "handover")
	if _, err := f.Write(b); err != nil {
		return err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	env := append(os.Environ(), handoverEnv+"="+strconv.Itoa(mem))
	signal.Ignore(syscall.SIGHUP, syscall.SIGUSR2) // until the new program has caught them
	return fmt.Errorf("execute %s: %w", u.program, syscall.Exec(u.program, append(os.Args[:1:1], u.args...), env))
}
