// Command bare is the least NBD server that makes the system calls which replication through a log needs. Its speed and
// processor time are the limit for marsd in the tables of sustained loads.
//
// It receives writes, appends them to a log, syncs the log as often as marsd, answers reads from log or disk, later
// copies the log to the disk, and keeps to a budget of the page cache. With -replica it also sends the synced log through
// TLS to another bare, which stores and applies it. Like marsd it uses buffered I/O, and keeps the log until it is told
// to delete it: NBD_CMD_CACHE writes everything back, also on the replica, and frees the log.
//
// It has no checksums, no records and no recovery. It logs only whole blocks of 4 KiB, and any error ends it.
package main

import (
	"flag"
	"log"
	"net"
)

func main() {
	socket := flag.String("socket", "", "unix socket for NBD clients")
	disk := flag.String("disk", "", "file with the content of the device")
	logName := flag.String("log", "", "file to create for the log")
	cache := flag.Int64("page-cache", 512<<20, "bytes of page cache that writes may fill; a multiple of 16 KiB")
	listen := flag.String("listen", "", "TCP address on which to receive the log of a primary")
	replica := flag.String("replica", "", "TCP address to send the log to")
	flag.Parse()

	s := openStore(*disk, *logName, *cache)
	if *listen != "" {
		go receiveLog(s, listenTLS(*listen))
	}
	if *replica != "" {
		s.shipper = startShipper(s, *replica)
	}
	go s.syncLoop()
	go s.writebackLoop()
	l := must(net.Listen("unix", *socket))
	for {
		go serve(s, must(l.Accept()))
	}
}

// check ends the process after an error.
func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// must is check for a call with a result.
func must[T any](v T, err error) T {
	check(err)
	return v
}
