package transport

import (
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"mars/transport/internal/netpath"
)

// tune applies the settings to a TCP connection; it ignores others. The connection works even if the kernel refuses a
// setting.
func (c *Config) tune(conn net.Conn) error {
	tc, ok := conn.(*net.TCPConn)
	if !ok {
		return nil
	}
	var errs []error
	errs = append(errs, tc.SetKeepAliveConfig(net.KeepAliveConfig{
		Enable: true, Idle: c.KeepAlive, Interval: c.KeepAlive, Count: 3,
	}))
	errs = append(errs, control(tc, func(fd int) error {
		var errs []error
		if err := unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(c.UserTimeout.Milliseconds())); err != nil {
			errs = append(errs, fmt.Errorf("TCP_USER_TIMEOUT: %w", err))
		}
		switch c.Congestion {
		case "":
		case "auto":
			_ = unix.SetsockoptString(fd, unix.IPPROTO_TCP, unix.TCP_CONGESTION, "bbr") // the default works, too
		default:
			if err := unix.SetsockoptString(fd, unix.IPPROTO_TCP, unix.TCP_CONGESTION, c.Congestion); err != nil {
				errs = append(errs, fmt.Errorf("TCP_CONGESTION %s: %w", c.Congestion, err))
			}
		}
		return errors.Join(errs...)
	}))
	return errors.Join(errs...)
}

// setDSCP sets the DSCP of a class.
func (c *Config) setDSCP(conn net.Conn, class Class) error {
	tc, ok := conn.(*net.TCPConn)
	if !ok || c.DSCP == (DSCP{}) {
		return nil
	}
	tos := c.DSCP.of(class) << 2
	return control(tc, func(fd int) error {
		// A socket supports one of the two options, or both if it is dual-stack.
		err4 := unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_TOS, tos)
		err6 := unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_TCLASS, tos)
		if err4 != nil && err6 != nil {
			return fmt.Errorf("DSCP: %w", err4)
		}
		return nil
	})
}

// setReceiveBuffer sets the size of a receive buffer. Without CAP_NET_ADMIN the kernel limits it to net.core.rmem_max.
func setReceiveBuffer(c *net.UDPConn, size int) {
	if control(c, func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, size) }) != nil {
		_ = c.SetReadBuffer(size) // the default size works, too
	}
}

// lastAck returns how long ago the peer has acknowledged data; known is false if c is not TCP.
func lastAck(c net.Conn) (age time.Duration, known bool) {
	info, known := tcpInfo(c)
	return time.Duration(info.Last_ack_recv) * time.Millisecond, known
}

// deliveryRate returns the rate that TCP has measured, in bytes per second; 0 if there is none, or if c is not TCP.
func deliveryRate(c net.Conn) float64 {
	info, _ := tcpInfo(c)
	return float64(info.Delivery_rate)
}

// gaugeOf returns the gauge of a connection. A simulated connection can bring its own.
func gaugeOf(c net.Conn) netpath.Gauge {
	if simulated, ok := c.(interface{ State() (netpath.State, bool) }); ok {
		return simulated.State
	}
	return func() (netpath.State, bool) { return tcpState(c) }
}

// tcpState is the netpath.Gauge of a TCP connection.
func tcpState(c net.Conn) (netpath.State, bool) {
	info, ok := tcpInfo(c)
	if !ok || info.Bytes_sent == 0 { // Linux counts them from 4.19 on
		return netpath.State{}, false
	}
	return stateOf(info), true
}

func stateOf(info *unix.TCPInfo) netpath.State {
	const initialWindow = 10 // packets
	packets := info.Snd_cwnd
	if info.Unacked == 0 && info.Last_data_sent > info.Rto/1000 { // the next write begins a new slow start
		packets = min(packets, initialWindow)
	}
	// Bytes_sent counts a packet twice if this machine has dropped it, as a full queue of a traffic shaper does.
	sent := min(info.Bytes_sent-info.Bytes_retrans, info.Bytes_acked+uint64(info.Unacked)*uint64(info.Snd_mss))
	receiverIsFull := info.Unacked == 0 && info.Notsent_bytes > 0
	notRepeatedYet := info.Lost - min(info.Retrans, info.Lost)
	return netpath.State{
		Sent:         int64(sent),
		Acked:        int64(info.Bytes_acked),
		Sacked:       int64(info.Sacked) * int64(info.Snd_mss),
		Unsent:       int64(info.Notsent_bytes),
		Repeated:     int64(info.Bytes_retrans),
		Window:       int64(packets) * int64(info.Snd_mss),
		Stuck:        receiverIsFull || info.Retransmits > 0 || info.State == unix.BPF_TCP_CLOSE,
		Packets:      info.Data_segs_out,
		Lost:         info.Total_retrans + notRepeatedYet - info.Dsack_dups,
		RoundTrip:    time.Duration(info.Rtt) * time.Microsecond,
		Deviation:    time.Duration(info.Rttvar) * time.Microsecond,
		MinRoundTrip: time.Duration(info.Min_rtt) * time.Microsecond,
	}
}

// tcpInfo returns what the kernel knows about a TCP connection; zeros if ok is false.
func tcpInfo(c net.Conn) (info *unix.TCPInfo, ok bool) {
	read := func(fd int) (err error) {
		info, err = unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		return err
	}
	if tc, ok := c.(*net.TCPConn); !ok || control(tc, read) != nil {
		return new(unix.TCPInfo), false
	}
	return info, true
}

func control(c syscall.Conn, f func(fd int) error) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var inner error
	if err := raw.Control(func(fd uintptr) { inner = f(int(fd)) }); err != nil {
		return err
	}
	return inner
}
