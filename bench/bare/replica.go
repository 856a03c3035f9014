package main

import (
	"bufio"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"io"
	"net"
	"sync"
)

// A frame to the replica has the number of its writes, offset and length of each, and at most maxRequest bytes of their
// data. Each number takes numberSize bytes. A frame without writes tells the replica to settle, which answers with a byte.
const numberSize = 8

// shipper sends the durable part of the log to a replica.
type shipper struct {
	s   *store
	due signal

	queueMu sync.Mutex
	queue   []extent // the writes in the log from sent on

	mu   sync.Mutex
	tls  *tls.Conn
	out  *bufio.Writer // below tls, so that many TLS records take one system call
	sent int64
	head []byte
	data []byte
}

// bufferedConn collects writes until a flush or a read.
type bufferedConn struct {
	net.Conn
	out *bufio.Writer
}

func (c bufferedConn) Write(p []byte) (int, error) { return c.out.Write(p) }

func (c bufferedConn) Read(p []byte) (int, error) {
	check(c.out.Flush())
	return c.Conn.Read(p)
}

func startShipper(s *store, address string) *shipper {
	nc := must(net.Dial("tcp", address))
	sh := &shipper{s: s, due: make(signal, 1), out: bufio.NewWriterSize(nc, batchSize), data: make([]byte, maxRequest)}
	// Only the cost of encryption matters here, so the replica is not authenticated.
	sh.tls = tls.Client(bufferedConn{nc, sh.out}, &tls.Config{InsecureSkipVerify: true, DynamicRecordSizingDisabled: true})
	check(sh.tls.Handshake())
	go func() {
		for range sh.due {
			sh.mu.Lock()
			sh.ship()
			sh.mu.Unlock()
		}
	}()
	return sh
}

// add queues writes in the order of the log.
func (sh *shipper) add(writes []extent) {
	sh.queueMu.Lock()
	defer sh.queueMu.Unlock()
	sh.queue = append(sh.queue, writes...)
}

// nextFrame takes the oldest writes, of at most limit bytes, from the queue.
func (sh *shipper) nextFrame(limit int64) (writes []extent, length int64) {
	sh.queueMu.Lock()
	defer sh.queueMu.Unlock()
	n := 0
	for ; n < len(sh.queue) && length+sh.queue[n].len <= limit; n++ {
		length += sh.queue[n].len
	}
	writes, sh.queue = sh.queue[:n], sh.queue[n:]
	return writes, length
}

// ship sends all that is durable. mu is held.
func (sh *shipper) ship() {
	for sh.sent < sh.s.durable.Load() {
		writes, length := sh.nextFrame(min(maxRequest, sh.s.durable.Load()-sh.sent))
		sh.head = binary.LittleEndian.AppendUint64(sh.head[:0], uint64(len(writes)))
		for _, w := range writes {
			sh.head = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(sh.head, uint64(w.off)), uint64(w.len))
		}
		must(sh.s.log.ReadAt(sh.data[:length], sh.sent))
		sh.s.log.cached.Add(sh.sent, length)
		must(sh.tls.Write(sh.head))
		must(sh.tls.Write(sh.data[:length]))
		sh.sent += length
	}
	check(sh.out.Flush())
}

// settle returns when the disk of the replica has all that is durable.
func (sh *shipper) settle() {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.ship()
	must(sh.tls.Write(make([]byte, numberSize)))
	must(io.ReadFull(sh.tls, make([]byte, 1)))
}

// listenTLS listens with a new, self-signed certificate.
func listenTLS(address string) net.Listener {
	public, private, err := ed25519.GenerateKey(nil)
	check(err)
	var template x509.Certificate
	cert := must(x509.CreateCertificate(rand.Reader, &template, &template, public, private))
	return must(tls.Listen("tcp", address,
		&tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: private}}}))
}

// receiveLog appends the frames of one primary to the log of s, until the primary disconnects.
func receiveLog(s *store, l net.Listener) {
	nc := must(l.Accept())
	buf := make([]byte, maxRequest)
	number := func(i int) int64 { return int64(binary.LittleEndian.Uint64(buf[i*numberSize:])) }
	var writes []extent
	for {
		if _, err := io.ReadFull(nc, buf[:numberSize]); err != nil {
			return
		}
		n := int(number(0))
		if n == 0 {
			s.settle()
			must(nc.Write(buf[:1]))
			continue
		}
		must(io.ReadFull(nc, buf[:2*n*numberSize]))
		var length int64
		writes = writes[:0]
		for i := range n {
			writes = append(writes, extent{number(2 * i), number(2*i + 1)})
			length += writes[i].len
		}
		must(io.ReadFull(nc, buf[:length]))
		s.append(writes, [][]byte{buf[:length]})
	}
}
