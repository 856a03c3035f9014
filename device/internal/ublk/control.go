package ublk

import (
	"fmt"
	"io/fs"
	"unsafe"

	"golang.org/x/sys/unix"
)

const controlPath = "/dev/ublk-control"

// control executes a command for a device. The kernel reads or changes arg, which may be nil.
func control[T any](action string, command uint32, id int, data uint64, arg *T) error {
	var buf []byte
	if arg != nil {
		buf = unsafe.Slice((*byte)(unsafe.Pointer(arg)), unsafe.Sizeof(*arg))
	}
	done := make(chan error)
	goOnThread(func() { done <- sendControl(command, controlCommand{id: int32(id), queue: noQueue, data: data}, buf) })
	if err := <-done; err != nil {
		return fmt.Errorf("ublk: %s: %w", action, err)
	}
	return nil
}

// order executes a command that has no argument.
func order(action string, command uint32, id int, data uint64) error {
	return control[struct{}](fmt.Sprintf("%s device %d", action, id), command, id, data, nil)
}

// sendControl uses a ring for each command: commands are rare, and a slow one must not delay other devices.
func sendControl(command uint32, c controlCommand, arg []byte) error {
	fd, err := open(controlPath)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	r, err := newRing(1)
	if err != nil {
		return err
	}
	defer r.close()
	buf, err := allocate(unix.Getpagesize())
	if err != nil {
		return err
	}
	defer unix.Munmap(buf)
	c.addr, c.length = address(buf), uint16(copy(buf, arg))
	addCommand(r, fd, command, 0, c)
	for {
		if err := r.enter(1); err != nil {
			return err
		}
		if result, ok := r.next(); ok {
			copy(arg, buf)
			return result.err()
		}
	}
}

func open(path string) (fd int, err error) {
	if fd, err = unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC, 0); err != nil {
		return -1, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return fd, nil
}

func readInfo(id int) (info deviceInfo, err error) {
	err = control(fmt.Sprintf("read device %d", id), cmdInfo, id, 0, &info)
	return info, err
}
