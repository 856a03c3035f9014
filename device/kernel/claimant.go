package kernel

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// ClaimCommand is the first argument with which marsd starts itself as a claimant, which opens a device that this marsd
// serves. Opening and closing wait inside the kernel until all cached data of the device is written. If marsd itself
// waited there and was killed, it could not end before the next marsd answers those requests, and that one waits for
// its end.
const ClaimCommand = "claim-device"

// Answers of a claimant.
const (
	claimBusy    = "busy" // another process has the device
	claimDone    = "done"
	claimWriting = "writing"
)

// Commands to a claimant.
const (
	claimFlush    = ""         // write the kernel's cached data
	claimLook     = "look"     // answer claimWriting if there is such data, without waiting for it
	claimWritable = "writable" // undo blockdev --setro
)

// Claim runs a claimant: it opens the device so that no other process can mount it or build on it, and reports the
// result. Then it answers each line that it reads, which is a command. It ends at the end of its input.
func Claim(device string, in io.Reader, out io.Writer) error {
	fd, err := unix.Open(device, unix.O_RDONLY|unix.O_EXCL|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if errors.Is(err, unix.EBUSY) {
		_, err = fmt.Fprintln(out, claimBusy)
		return err
	}
	if err != nil {
		_, err = fmt.Fprintf(out, "open %s: %v\n", device, err)
		return err
	}
	defer unix.Close(fd)
	answer := claimDone
	for lines := bufio.NewScanner(in); ; {
		if _, err := fmt.Fprintln(out, answer); err != nil || !lines.Scan() {
			return err
		}
		answer = executeOrder(lines.Text(), fd, device)
	}
}

// executeOrder returns the answer of a claimant that has the device open as fd.
func executeOrder(order string, fd int, device string) string {
	switch order {
	case claimLook:
		if unwrittenPages(fd) {
			return claimWriting
		}
	case claimWritable:
		if err := unix.IoctlSetPointerInt(fd, unix.BLKROSET, 0); err != nil {
			return fmt.Sprintf("make %s writable: %v", device, err)
		}
	default:
		// Unlike fsync this sends no FLUSH if there is nothing to write.
		if err := unix.SyncFileRange(fd, 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT); err != nil {
			return fmt.Sprintf("%s: what was written before it was closed is lost: %v", device, err)
		}
	}
	return claimDone
}

// unwrittenPages reports whether the kernel has unwritten data in the cache of an open device. Linux before 6.5 does
// not tell: there it waits until all data is written.
func unwrittenPages(fd int) bool {
	var pages unix.Cachestat_t
	if unix.Cachestat(uint(fd), &unix.CachestatRange{}, &pages, 0) != nil { // length 0: up to the end
		return unix.SyncFileRange(fd, 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT) != nil
	}
	return pages.Dirty+pages.Writeback > 0
}

// Unwritten reports whether the kernel has data to write for a device that no process has open. The last process to
// close it waits for that, and has no descriptor any more. While no marsd serves the device the kernel has no requests
// in flight, either. end is closed when the claimant that has checked this has ended.
func (f *files) Unwritten(name string) (yes bool, end <-chan struct{}) {
	ended := make(chan struct{})
	in, out, wait, err := f.startClaim(filepath.Join(f.dev, name))
	if err != nil {
		close(ended)
		return false, ended
	}
	answers := make(chan string, 2)
	go func() {
		defer close(ended)
		defer wait() // the claimant can end only when the device is served
		defer in.Close()
		lines := bufio.NewScanner(out)
		if !lines.Scan() || lines.Text() != claimDone {
			close(answers)
			return
		}
		answers <- claimDone
		if _, err := fmt.Fprintln(in, claimLook); err == nil && lines.Scan() {
			answers <- lines.Text()
		}
	}()
	limit := time.After(claimTimeout)
	select {
	case _, open := <-answers:
		if !open {
			return false, ended
		}
	case <-limit: // for example, the kernel reads the partition table
		return false, ended
	}
	select {
	case a := <-answers:
		return a == claimWriting, ended
	case <-limit:
		return true, ended
	}
}

// claimTimeout limits the wait for answers that come at once unless the kernel waits for the device.
const claimTimeout = 2 * time.Second

// startClaim starts a claimant, or runs it in this process if no process can be started.
func (f *files) startClaim(device string) (in io.WriteCloser, out io.Reader, wait func(), err error) {
	cmd := exec.Command(f.exe, ClaimCommand, device)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C is for marsd
	if in, err = cmd.StdinPipe(); err != nil {
		return nil, nil, nil, err
	}
	if out, err = cmd.StdoutPipe(); err != nil {
		return nil, nil, nil, err
	}
	if cmd.Start() != nil {
		orders, in := io.Pipe()
		out, answers := io.Pipe()
		done := make(chan struct{})
		go func() {
			defer close(done)
			_ = answers.CloseWithError(Claim(device, orders, answers))
		}()
		return in, out, func() { out.Close(); <-done }, nil
	}
	pid := strconv.Itoa(cmd.Process.Pid)
	f.claimants.Store(pid, nil)
	return in, out, func() {
		_ = cmd.Wait() // its answers are already read
		f.claimants.Delete(pid)
	}, nil
}

// Exclusive starts a claimant that opens a block device so that no other process can mount it or build on it until
// release. It fails with ErrInUse if a process has done so.
func (f *files) Exclusive(name string) (flush func() error, release func(), err error) {
	order, release, err := f.openByClaimant(name)
	if err != nil {
		return nil, nil, err
	}
	return func() error { return order(claimFlush) }, release, nil
}

// openByClaimant starts a claimant that opens a device exclusively, and returns a function that sends commands to it.
func (f *files) openByClaimant(name string) (order func(string) error, release func(), err error) {
	in, out, wait, err := f.startClaim(filepath.Join(f.dev, name))
	if err != nil {
		return nil, nil, fmt.Errorf("claim %s: %w", name, err)
	}
	release = func() {
		in.Close()
		wait()
	}
	answers := bufio.NewReader(out)
	answer := func() error {
		s, err := answers.ReadString('\n')
		s = strings.TrimSpace(s)
		switch {
		case err != nil:
			return fmt.Errorf("claim %s: %w", name, err)
		case s == claimBusy:
			return fmt.Errorf("%s: %w", name, ErrInUse)
		case s != claimDone:
			return errors.New(s)
		}
		return nil
	}
	if err := answer(); err != nil {
		release()
		return nil, nil, err
	}
	order = func(line string) error {
		if _, err := fmt.Fprintln(in, line); err != nil {
			return fmt.Errorf("claim %s: %w", name, err)
		}
		return answer()
	}
	return order, release, nil
}
