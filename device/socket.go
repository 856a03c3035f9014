package device

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"
)

// maxSocketPath is the longest path of a unix socket that the kernel accepts (sun_path, with its NUL).
const maxSocketPath = 107

// socket is a listening unix socket with its file.
type socket struct {
	l      *net.UnixListener
	path   string
	file   fs.FileInfo   // nil: it was removed
	served chan struct{} // closed when the accept loop has ended; nil before it begins
}

// openSocket listens on path, or takes a copy of inherited if that is not nil. For group see ExportConfig.
func openSocket(path string, group int, inherited *os.File) (*socket, error) {
	s := &socket{path: path}
	if inherited != nil {
		if l, err := net.FileListener(inherited); err == nil {
			s.l, _ = l.(*net.UnixListener)
		}
	}
	if s.l == nil {
		err := makeSocketDir(filepath.Dir(path), group)
		if err == nil {
			s.l, err = listenUnix(path, group)
		}
		if err != nil {
			return nil, err
		}
	} else { // the group may have changed. Repair creates a removed socket again
		_, _ = makeSocketDir(filepath.Dir(path), group), setAccess(path, 0o660, group)
	}
	if st, err := os.Lstat(path); err == nil && st.Mode()&fs.ModeSocket != 0 {
		s.file = st
	}
	return s, nil
}

// makeSocketDir creates a directory unless it exists, and lets the group enter it.
func makeSocketDir(dir string, group int) error {
	if st, err := os.Stat(dir); err == nil && (group == 0 || st.Mode()&0o001 != 0) {
		return nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return setAccess(dir, 0o750, group)
}

// setAccess sets the mode and the group of a file. With group 0 only its owner gets access.
func setAccess(path string, mode fs.FileMode, group int) error {
	if group == 0 {
		return os.Chmod(path, mode&0o700)
	}
	if err := os.Chown(path, -1, group); err != nil {
		return err
	}
	return os.Chmod(path, mode)
}

// reachable reports whether the path still leads to the socket.
func (s *socket) reachable() bool {
	st, err := os.Lstat(s.path)
	return err == nil && s.file != nil && os.SameFile(st, s.file)
}

// close ends the accept loop. The file stays.
func (s *socket) close() {
	s.l.Close()
	if s.served != nil {
		<-s.served
	}
}

// SocketPath is the unix socket of the export of a resource.
func SocketPath(dir, resource string) string { return filepath.Join(dir, resource+".sock") }

// RemoveStale removes the socket of a resource that a killed marsd has left: until the export is opened again it looks
// like a device. A socket that is in use stays.
func RemoveStale(dir, resource string) (removed bool, err error) {
	path := SocketPath(dir, resource)
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err := freeSocket(path); err != nil {
		return false, err
	}
	return true, nil
}

var sockets atomic.Uint32 // numbers temporary socket names

// listenUnix listens on path, which has its mode and group from the start.
func listenUnix(path string, group int) (*net.UnixListener, error) {
	if err := freeSocket(path); err != nil {
		return nil, err
	}
	// Bind under a temporary name: so clients find the socket only when it has its mode and is
	// listening, and if two processes start at the same time, one fails.
	tmp := filepath.Join(filepath.Dir(path), fmt.Sprintf(".%d.%d", os.Getpid(), sockets.Add(1)))
	os.Remove(tmp)
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: tmp, Net: "unix"})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	err = setAccess(tmp, 0o660, group)
	if err == nil {
		err = os.Link(tmp, path) // unlike rename it replaces nothing
	}
	os.Remove(tmp)
	if err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// freeSocket makes sure that path is free. It removes a socket that no process listens on.
func freeSocket(path string) error {
	st, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case st.Mode()&fs.ModeSocket == 0:
		return fmt.Errorf("%s exists and is not a socket; remove it or use another --nbd-dir", path)
	}
	c, err := net.DialTimeout("unix", path, time.Second)
	if err == nil {
		c.Close()
		return fmt.Errorf("socket %s: %w by a running server", path, ErrInUse)
	}
	// Only this error proves that no process listens; a full backlog gives another one.
	if !errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Errorf("socket %s: %w: its owner does not answer: %v", path, ErrInUse, err)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove stale socket: %w", err)
	}
	return nil
}
