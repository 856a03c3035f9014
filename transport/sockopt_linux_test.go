package transport

import (
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"mars/internal/testkit/testutil"
)

func checkSockopts(t *testing.T, c net.Conn, tos int, congestion string, userTimeout int) {
	t.Helper()
	err := control(c.(*net.TCPConn), func(fd int) error {
		if v, err := unix.GetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_TOS); err != nil || v != tos {
			t.Errorf("IP_TOS %d %v, want %d", v, err, tos)
		}
		if v, err := unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT); err != nil || v != userTimeout {
			t.Errorf("TCP_USER_TIMEOUT %d %v, want %d", v, err, userTimeout)
		}
		if v, err := unix.GetsockoptString(fd, unix.IPPROTO_TCP, unix.TCP_CONGESTION); err != nil || v != congestion {
			t.Errorf("TCP_CONGESTION %q %v, want %q", v, err, congestion)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

// IsThere reports whether a peer has a connection on which it has acknowledged data recently.
func TestIsThere(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	s := &Server{conns: map[*timeoutConn]string{newTimeoutConn(conn, 0, 0): "b"}}
	if !s.IsThere("b", time.Hour) || s.IsThere("c", time.Hour) {
		t.Error("IsThere is wrong: b has a connection, c has none")
	}
	testutil.WaitFor(t, time.Minute, "b has acknowledged nothing for 10 ms", func() bool { return !s.IsThere("b", 10*time.Millisecond) })
	testutil.WaitFor(t, time.Minute, "b acknowledges again", func() bool {
		_, err := conn.Write([]byte("x"))
		return err == nil && s.IsThere("b", 10*time.Millisecond)
	})
}

// With CAP_NET_ADMIN the receive buffer can exceed the limit of the host, so that no package has to change that limit.
func TestReceiveBufferAboveLimit(t *testing.T) {
	var limit int
	text, _ := os.ReadFile("/proc/sys/net/core/rmem_max")
	if _, err := fmt.Sscan(string(text), &limit); err != nil || limit > 1<<28 {
		testutil.Skip(t, fmt.Sprintf("net.core.rmem_max is %q", text))
	}
	c, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	want := limit + 4096
	if control(c, func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 4096) }) != nil {
		want = limit
	}
	setReceiveBuffer(c, limit+4096)
	var got int
	err = control(c, func(fd int) (err error) {
		got, err = unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF)
		return err
	})
	if err != nil || got/2 != want { // the kernel doubles the size
		t.Errorf("the receive buffer has %d bytes (%v), want %d", got/2, err, want)
	}
}

// Packets that the sender itself has dropped do not stay in flight for ever.
func TestStateAfterLocalDrops(t *testing.T) {
	if got := stateOf(&unix.TCPInfo{Bytes_sent: 900_000, Bytes_acked: 500_000, Snd_mss: 1448}); got.Sent != got.Acked {
		t.Errorf("without unacknowledged packets: %+v", got)
	}
}
