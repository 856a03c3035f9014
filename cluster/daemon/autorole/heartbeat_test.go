package autorole

import (
	"bytes"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func next() (beacon, time.Time) { return beacon{Group: 7}, time.Now() }

// A lease grant counts from the sending of its heartbeat, and has the reports from after its arrival.
func TestLeaseGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		var heard, promises uint64
		go beaconResponder{
			Hear: func(beacon) error {
				time.Sleep(time.Second)
				heard++
				if heard > 3 {
					return errors.New("other voters")
				}
				return nil
			},
			Changed: func() beaconReports { return beaconReports{"r": {Term: heard}} },
		}.Run(far)
		_ = beaconSender{Next: next, Take: func(changed beaconReports, sent time.Time) {
			promises++
			if time.Since(sent) != time.Second || changed["r"].Term != promises {
				t.Errorf("promise %d is %v old, with %v", promises, time.Since(sent), changed)
			}
		}}.Run(near)
		if promises != 3 {
			t.Errorf("%d promises for 3 accepted beacons", promises)
		}
	})
}

func TestSenderWithoutRepliesFallsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		began := time.Now()
		go beaconSender{Next: next}.Run(near)
		if sent, _ := io.ReadAll(far); bytes.Count(sent, []byte("\n")) != 1 || time.Since(began) != beaconSilence {
			t.Errorf("it has sent %q, and closed after %v", sent, time.Since(began))
		}
	})
}

// Whatever a peer sends, one heartbeat gets at most one lease grant.
func FuzzReplies(f *testing.F) {
	f.Add([]byte("{\"promise\":true}\n{\"promise\":true}\n"))
	f.Add([]byte(`{"reports":{"r/1":{"term":1,"instance":"3"}}}` + "\n{"))
	f.Fuzz(func(t *testing.T, replies []byte) {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			go func() {
				defer far.Close()
				_, _ = far.Read(make([]byte, 100))
				_, _ = far.Write(replies)
			}()
			promises := 0
			err := beaconSender{Next: next, Take: func(_ beaconReports, sent time.Time) {
				if !sent.IsZero() {
					promises++
				}
			}}.Run(near)
			if err == nil || promises > 1 {
				t.Errorf("%d promises, and the error %v", promises, err)
			}
		})
	})
}
