//go:build e2e

// Command guest is the test's helper inside a virtual machine: the agent, and a program
// that writes records durably and looks for them afterwards.
//
//	guest agent DEVICE
//	guest write FILE RUN SLOTS FROM       prints "NUMBER NANOSECONDS" for each record
//	guest verify FILE RUN SLOTS ACKED WRITTEN
//	guest users RESOURCE                  prints the users of its block device
//	guest costs /dev/zero                 prints the time for a checksum, for TLS and for other steps of a request
//	guest load DEVICE BYTES DEPTH READ FLUSH_AFTER   sends requests until SIGTERM, and prints their number
//	guest kill-at-open PREFIX MICROSECONDS           runs marsd, and kills it so long after it has opened /dev/PREFIX*
//	guest hog /proc/meminfo KIB                      takes all available memory but KIB; with 0, until it is killed
package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"mars/device/kernel"
	"mars/vmtest/agent"
	"mars/vmtest/records"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "guest:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) < 2 {
		return errors.New("usage: guest agent|write|verify|users|costs|load|kill-at-open|hog FILE [NUMBER]")
	}
	n := make([]uint64, 0, 4)
	for _, a := range args[2:] {
		v, err := strconv.ParseUint(a, 10, 64)
		if err != nil {
			return err
		}
		n = append(n, v)
	}
	switch {
	case args[0] == "agent":
		return serve(args[1])
	case args[0] == "costs":
		return costs(args[1])
	case args[0] == "load" && len(n) == 4:
		return load(args[1], n[0], n[1], n[2] != 0, n[3])
	case args[0] == "kill-at-open" && len(n) == 1:
		return killAtOpen(args[1], time.Duration(n[0])*time.Microsecond)
	case args[0] == "hog" && len(n) == 1:
		return hog(args[1], n[0])
	case args[0] == "users":
		return users(args[1])
	case args[0] == kernel.ClaimCommand: // of users
		return kernel.Claim(args[1], os.Stdin, os.Stdout)
	case args[0] == "write" && len(n) == 3:
		return write(args[1], n[0], n[1], n[2])
	case args[0] == "verify" && len(n) == 4:
		return verify(args[1], n[0], n[1], n[2], n[3])
	}
	return fmt.Errorf("arguments %q", args)
}

// users prints the users of a resource's device on hosta.
func users(resource string) error {
	k, err := kernel.Open(kernel.Config{Node: "hosta", Driver: "nbd"})
	if err != nil {
		return err
	}
	held, err := k.Held(nil)
	index, ok := held[resource]
	if !ok {
		return errors.Join(errors.New("no such device"), err)
	}
	fmt.Println(k.Users(index))
	return nil
}

// serve opens the port without O_NONBLOCK: its reads and writes block a thread each.
func serve(port string) error {
	fd, err := syscall.Open(port, syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("%s: %w", port, err)
	}
	return agent.Serve(os.NewFile(uintptr(fd), port))
}

func write(name string, run, slots, from uint64) error {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	dir, err := os.Open(filepath.Dir(name))
	if err != nil {
		return err
	}
	if err := errors.Join(dir.Sync(), dir.Close()); err != nil {
		return err
	}
	w := records.Writer{Run: run, Slots: slots, From: from, To: 1 << 62, Ack: func(seq uint64, took time.Duration) {
		fmt.Println(seq, took.Nanoseconds())
	}}
	return w.Write(records.OSFile{File: f}, nil)
}

func verify(name string, run, slots, acked, written uint64) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	rep, err := records.Verify(f, run, slots, acked, written)
	if err != nil {
		return err
	}
	fmt.Println(rep)
	if !rep.OK() {
		return errors.New("records are missing or wrong")
	}
	return nil
}
