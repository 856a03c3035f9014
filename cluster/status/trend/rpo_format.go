package trend

import (
	"encoding/binary"
	"time"
)

// version is the version of the format. A reader skips events of other versions.
const version = 1

// batch is the data of one event.
type batch struct {
	Version int    `json:"rpo"`
	Boot    string `json:"boot"`            // Uptime can be compared between batches with the same value
	Uptime  int64  `json:"uptime_ms"`       // the monotonic clock at the time of the event
	Next    int64  `json:"next_s,omitzero"` // the next batch follows within this time; 0: marsd has stopped
	Records []byte `json:"records"`
}

// isValid reports whether the batch has this version, and a clock with which sums cannot overflow.
func (b batch) isValid() bool {
	limit := (5 * oldest).Milliseconds()
	return b.Version == version && b.Uptime > -limit && b.Uptime < limit
}

// appendRecord encodes a record. Its times count back from now.
func appendRecord(b []byte, r *record, now time.Duration) []byte {
	put := func(d time.Duration) {
		b = binary.AppendUvarint(b, uint64(max(0, d.Milliseconds())))
	}
	b = append(b, r.key[:]...)
	for _, d := range []time.Duration{now - r.to, r.to - r.from, r.age, r.target, r.worst, r.outside, r.noStandby, r.noCopy} {
		put(d)
	}
	for bin, d := range r.bins {
		if d > 0 {
			b = append(b, byte(bin+1))
			put(d)
		}
	}
	return append(b, 0)
}

// decoder reads records. After an error, it returns zeroes.
type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) bytes(n int) []byte {
	if len(d.rest) < n {
		d.failed = true
		return make([]byte, n)
	}
	b := d.rest[:n]
	d.rest = d.rest[n:]
	return b
}

// duration reads a duration of at most limit.
func (d *decoder) duration(limit time.Duration) time.Duration {
	ms, n := binary.Uvarint(d.rest)
	if n <= 0 || ms > uint64(limit.Milliseconds()) {
		d.failed = true
		return 0
	}
	d.rest = d.rest[n:]
	return time.Duration(ms) * time.Millisecond
}

// longestRecord is the most time that a reader accepts in one record.
const longestRecord = 365 * 24 * time.Hour

// decodeRecords returns the records up to the first invalid one.
func decodeRecords(b []byte, now time.Duration) (list []record) {
	for d := (decoder{rest: b}); len(d.rest) > 0; {
		r := record{key: key(d.bytes(len(key{})))}
		r.to = now - d.duration(longestRecord)
		length := d.duration(longestRecord)
		r.from = r.to - length
		r.age = d.duration(longestRecord)
		r.target = d.duration(oldest)
		r.worst = d.duration(2 * oldest)
		r.outside = d.duration(length)
		r.noStandby = d.duration(length)
		r.noCopy = d.duration(length)
		for bin := int(d.bytes(1)[0]); bin > 0 && !d.failed; bin = int(d.bytes(1)[0]) {
			d.failed = bin <= len(r.bins) || bin > maxBins
			r.addToBin(bin-1, d.duration(length))
		}
		if d.failed {
			break
		}
		list = append(list, r)
	}
	return list
}
