//go:build e2e

package main

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/big"
	"net"
	"os"
	"syscall"
	"time"
)

// costs prints how long the steps of a request take on this processor. An emulator slows them down very unevenly.
// zeroes is the path of /dev/zero.
func costs(zeroes string) error {
	f, err := os.Open(zeroes)
	if err != nil {
		return err
	}
	defer f.Close()
	conn, err := discardingTLS()
	if err != nil {
		return err
	}
	block, table := make([]byte, 4096), crc32.MakeTable(crc32.Castagnoli)
	for _, step := range []struct {
		name string
		do   func()
	}{
		{"clock", func() { _ = time.Now() }},
		{"system call", func() { syscall.Getppid() }},
		{"4 KiB from the kernel", func() { _, err = f.Read(block) }},
		{"CRC-32C of 4 KiB", func() { crc32.Checksum(block, table) }},
		{"4 KiB with " + tls.CipherSuiteName(conn.ConnectionState().CipherSuite), func() { _, err = conn.Write(block) }},
	} {
		const calls, rounds = 50, 20
		best := time.Hour
		for range rounds {
			begin := time.Now()
			for range calls {
				step.do()
			}
			best = min(best, time.Since(begin)/calls)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
		fmt.Printf("%s: %v\n", step.name, best)
	}
	return nil
}

// redirected is a connection whose writes can go elsewhere.
type redirected struct {
	net.Conn
	to io.Writer
}

func (r *redirected) Write(p []byte) (int, error) { return r.to.Write(p) }

// discardingTLS returns a connection that encrypts with the cipher that Go prefers here, and discards the result.
func discardingTLS() (*tls.Conn, error) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	cert, err := x509.CreateCertificate(nil, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	server := tls.Server(far, &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: key}}, SessionTicketsDisabled: true,
	})
	done := make(chan error)
	go func() { done <- server.Handshake() }()
	wire := &redirected{near, near}
	client := tls.Client(wire, &tls.Config{InsecureSkipVerify: true})
	err = errors.Join(client.Handshake(), <-done)
	wire.to = io.Discard
	return client, err
}
