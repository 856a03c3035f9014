//go:build e2e

package agent

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
)

// Operations of a Request.
const (
	OpRun    = "run"    // Args is the command; replies with output, then one with Done
	OpSignal = "signal" // Signal for the command of the request Target
	OpRead   = "read"   // the content of Path
	OpWrite  = "write"  // Data becomes the content of Path, with Mode
)

// Request is what the test asks for. ID is its own choice and returns in each reply.
type Request struct {
	ID     uint64   `json:"id"`
	Op     string   `json:"op"`
	Args   []string `json:"args,omitempty"`
	Env    []string `json:"env,omitempty"` // added to the agent's own
	Data   []byte   `json:"data,omitempty"`
	Path   string   `json:"path,omitempty"`
	Mode   uint32   `json:"mode,omitempty"`
	Target uint64   `json:"target,omitempty"`
	Signal int      `json:"signal,omitempty"`
}

// Streams of a Reply.
const (
	Stdout = 1
	Stderr = 2
)

// Reply is one part of an answer. Code is the exit code, or -N for the signal N;
// Err says that the request itself failed.
type Reply struct {
	ID     uint64 `json:"id"`
	Stream int    `json:"stream,omitempty"`
	Data   []byte `json:"data,omitempty"`
	Done   bool   `json:"done,omitempty"`
	Code   int    `json:"code,omitempty"`
	Err    string `json:"err,omitempty"`
}

// chunk is the most output in one reply.
const chunk = 8 << 10

// server is one Serve.
type server struct {
	mu   sync.Mutex // the stream towards the test, and running
	out  *bufio.Writer
	cmds map[uint64]*exec.Cmd
}

// Serve answers requests until the stream ends. It sends a reply with ID 0 first, so
// that the test knows that the agent runs. Commands that still run are left alone.
func Serve(stream io.ReadWriter) error {
	s := &server{out: bufio.NewWriter(stream), cmds: map[uint64]*exec.Cmd{}}
	s.send(Reply{Done: true})
	dec := json.NewDecoder(stream)
	for {
		var req Request
		if err := dec.Decode(&req); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("read request: %w", err)
		}
		switch req.Op {
		case OpRun:
			s.run(req)
		case OpSignal:
			s.finish(req.ID, 0, s.signal(req))
		case OpRead:
			data, err := os.ReadFile(req.Path)
			for len(data) > 0 {
				n := min(len(data), chunk)
				s.send(Reply{ID: req.ID, Stream: Stdout, Data: data[:n]})
				data = data[n:]
			}
			s.finish(req.ID, 0, err)
		case OpWrite:
			s.finish(req.ID, 0, write(req))
		default:
			s.finish(req.ID, 0, fmt.Errorf("unknown operation %q", req.Op))
		}
	}
}

func (s *server) send(r Reply) {
	line, err := json.Marshal(r)
	if err != nil {
		panic(err) // a struct of plain fields
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// An error means that the test has gone; the reader learns that, too.
	_, _ = s.out.Write(append(line, '\n'))
	_ = s.out.Flush()
}

func (s *server) finish(id uint64, code int, err error) {
	r := Reply{ID: id, Done: true, Code: code}
	if err != nil {
		r.Err = err.Error()
	}
	s.send(r)
}

// run starts the command and returns; the rest happens beside.
func (s *server) run(req Request) {
	if len(req.Args) == 0 {
		s.finish(req.ID, 0, errors.New("run: no command"))
		return
	}
	cmd := exec.Command(req.Args[0], req.Args[1:]...)
	cmd.Env = append(os.Environ(), req.Env...)
	cmd.Stdout = &stream{s, req.ID, Stdout}
	cmd.Stderr = &stream{s, req.ID, Stderr}
	// What the command leaves behind may keep its output open for ever.
	cmd.WaitDelay = waitDelay
	if err := cmd.Start(); err != nil {
		s.finish(req.ID, 0, err)
		return
	}
	s.mu.Lock()
	s.cmds[req.ID] = cmd
	s.mu.Unlock()
	go func() {
		err := cmd.Wait()
		s.mu.Lock()
		delete(s.cmds, req.ID)
		s.mu.Unlock()
		var exit *exec.ExitError
		if err == nil || errors.As(err, &exit) || errors.Is(err, exec.ErrWaitDelay) {
			err = nil
		}
		s.finish(req.ID, exitCode(cmd.ProcessState), err)
	}()
}

func exitCode(state *os.ProcessState) int {
	if ws, ok := state.Sys().(syscall.WaitStatus); ok && ws.Signaled() {
		return -int(ws.Signal())
	}
	return state.ExitCode()
}

func (s *server) signal(req Request) error {
	s.mu.Lock()
	cmd := s.cmds[req.Target]
	s.mu.Unlock()
	if cmd == nil {
		return fmt.Errorf("signal: the command of request %d does not run", req.Target)
	}
	return cmd.Process.Signal(syscall.Signal(req.Signal))
}

// stream sends what a command writes.
type stream struct {
	s  *server
	id uint64
	nr int
}

func (w *stream) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		n := min(len(rest), chunk)
		w.s.send(Reply{ID: w.id, Stream: w.nr, Data: rest[:n]})
		rest = rest[n:]
	}
	return len(p), nil
}

// write puts a file in place as a whole.
func write(req Request) error {
	tmp := req.Path + ".new"
	if err := os.WriteFile(tmp, req.Data, os.FileMode(req.Mode)); err != nil {
		return err
	}
	return os.Rename(tmp, req.Path)
}
