package autorole

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"sync"
	"time"

	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// This file is the protocol by which two members detect each other's failure, for all their resources together. It
// touches no disk, so a hanging disk does not delay it.
//
// A node sends heartbeats on a connection that it has opened. The peer answers each one with a lease grant, and sends
// the reports that have changed, at first all of them. Each message is one line of JSON.

const (
	// beaconInterval is the time between two heartbeats.
	beaconInterval = 500 * time.Millisecond
	// beaconSilence is the time without a message after which a connection is closed.
	beaconSilence = 3 * time.Second

	maxMessage = 16 << 20
)

// beacon is a heartbeat.
type beacon struct {
	Group     int64 `json:"group,string"`
	Restarts  bool  `json:"restarts,omitempty"`   // marsd shuts down cleanly, and the next one follows
	ShutsDown bool  `json:"shuts_down,omitempty"` // the machine shuts down cleanly. It overrides Restarts
	// Unsent has the keys of the roles whose standbys can lack flushed writes of this stopping marsd. The value is the end of
	// the log; zero while that can grow.
	Unsent map[string]logfile.Position `json:"unsent,omitempty"`
}

// beaconReport is the state of a member in one resource. It is zero when the membership has ended.
type beaconReport struct {
	Term     uint64               `json:"term"` // of the role record that the member knows
	Version  uint64               `json:"version"`
	Instance uint64               `json:"instance,string"` // see schema.Standby; 0: the disk is closed
	Has      logfile.Position     `json:"has,omitzero"`    // the member confirms the logs of the holder up to here
	Unfit    string               `json:"unfit,omitempty"`
	Failure  schema.TakeoverCause `json:"failure,omitempty"`

	// Arriving is the furthest position from which bytes have arrived, if that is after Has. It shows progress, and confirms
	// nothing.
	Arriving logfile.Position `json:"arriving,omitzero"`
	// ChangesLog is set while the log of Has is complete.
	ChangesLog bool `json:"changes_log,omitempty"`
}

// beaconReports has reports by the key of their role record.
type beaconReports map[string]beaconReport

type reply struct {
	Promise bool          `json:"promise,omitempty"` // it answers the last heartbeat
	Reports beaconReports `json:"reports,omitempty"`
}

// beaconSender is the side that sends heartbeats.
type beaconSender struct {
	Next  func() (b beacon, now time.Time)
	Hurry <-chan struct{} // the next heartbeat is due at once
	// Take gets each reply. For a lease grant, sent is the time from Next; otherwise it is zero.
	Take func(changed beaconReports, sent time.Time)
}

// Run sends heartbeats until the connection fails, and closes it. Each heartbeat waits for the answer to the last one,
// so a node that receives nothing also stops sending.
func (s beaconSender) Run(conn io.ReadWriteCloser) error {
	open := make(chan time.Time, 1)
	answered := make(chan struct{}, 1)
	ended := make(chan struct{})
	var writer sync.WaitGroup
	defer writer.Wait()
	defer close(ended)
	defer conn.Close()
	writer.Go(func() {
		defer conn.Close()
		for out := json.NewEncoder(conn); ; {
			b, now := s.Next()
			due := time.After(beaconInterval)
			open <- now
			if out.Encode(b) != nil {
				return
			}
			select {
			case <-answered:
			case <-time.After(beaconSilence):
				return
			case <-ended:
				return
			}
			select {
			case <-due:
			case <-s.Hurry:
			case <-ended:
				return
			}
		}
	})
	return receive(conn, func(r reply) error {
		switch {
		case !r.Promise:
			s.Take(r.Reports, time.Time{})
		case len(open) == 0:
			return errors.New("received a lease grant without a pending heartbeat")
		default:
			s.Take(r.Reports, <-open)
			wait.TrySend(answered)
		}
		return nil
	})
}

// beaconResponder is the side that answers heartbeats with lease grants.
type beaconResponder struct {
	Hear    func(beacon) error   // runs before the lease grant; an error ends the connection instead
	Changed func() beaconReports // since the last call
	Hurry   <-chan struct{}      // the changed reports must not wait for a heartbeat
}

// Run answers heartbeats until the connection fails or times out, and closes it.
func (r beaconResponder) Run(conn io.ReadWriteCloser) (err error) {
	heard, ended := make(chan struct{}, 1), make(chan struct{})
	go func() {
		defer close(ended)
		silent := time.AfterFunc(2*beaconSilence, func() { conn.Close() })
		defer silent.Stop()
		err = receive(conn, func(b beacon) error {
			silent.Reset(2 * beaconSilence)
			if err := r.Hear(b); err != nil {
				return err
			}
			wait.TrySend(heard)
			return nil
		})
		conn.Close()
	}()
	var hurry <-chan struct{} // nil until Hear has accepted the peer
	for out := json.NewEncoder(conn); ; {
		var next reply
		select {
		case <-heard:
			next.Promise, hurry = true, r.Hurry
		case <-hurry:
		case <-ended:
			return err
		}
		next.Reports = r.Changed()
		if (next.Promise || len(next.Reports) > 0) && out.Encode(next) != nil {
			conn.Close()
		}
	}
}

// receive passes the messages of a connection to take, until one of them fails.
func receive[T any](conn io.Reader, take func(T) error) error {
	lines := bufio.NewScanner(conn)
	lines.Buffer(nil, maxMessage)
	for lines.Scan() {
		var message T
		if err := json.Unmarshal(lines.Bytes(), &message); err != nil {
			return err
		}
		if err := take(message); err != nil {
			return err
		}
	}
	return cmp.Or(lines.Err(), io.EOF)
}
