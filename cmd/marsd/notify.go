package main

import (
	"net"
	"os"
	"time"
)

// notify reports the state of marsd to systemd in one datagram, see sd_notify(3). Without NOTIFY_SOCKET it does
// nothing.
func notify(state string) {
	path := os.Getenv("NOTIFY_SOCKET")
	if path == "" {
		return
	}
	if path[0] == '@' {
		path = "\x00" + path[1:]
	}
	c, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		return
	}
	defer c.Close()
	c.SetWriteDeadline(time.Now().Add(notifyTimeout))
	c.Write([]byte(state))
}

// notifyTimeout bounds the datagram to the service manager.
const notifyTimeout = time.Second
