package trend

import (
	"crypto/sha256"
	"math"
	"time"
)

// key stands for the name of a resource, which can be much longer than a record.
type key [6]byte

func keyOf(resource string) key {
	sum := sha256.Sum256([]byte(resource))
	return key(sum[:len(key{})])
}

// siteSuffix follows the name of a resource in the key of its data at risk for the loss of a whole site. No resource has
// such a name, so version 0.7 ignores these records.
const siteSuffix = "@site"

// record sums up the data at risk of one resource on its primary. The target does not change within a record.
type record struct {
	key      key
	from, to time.Duration // by the monotonic clock of the node
	age      time.Duration // of the resource at from, if it is new; else 0

	target    time.Duration
	worst     time.Duration
	outside   time.Duration // the time in which the target was missed
	noStandby time.Duration
	noCopy    time.Duration
	bins      []time.Duration // the rest of the known time, by the data at risk
}

// A bin has the values above the limit of the previous one, up to its own. Bin 0 has only zero, and bin 1 ends at a
// second. From there the limits double with each binsPerDoubling bins.
const (
	binsPerDoubling = 4
	maxBins         = 2 + 31*binsPerDoubling // more than twice oldest
)

func binLimit(bin int) time.Duration {
	if bin == 0 {
		return 0
	}
	return time.Duration(math.Exp2(float64(bin-1)/binsPerDoubling) * float64(time.Second)).Round(resolution)
}

func (r *record) add(p piece) {
	r.to = p.to
	r.outside += p.outside()
	if p.NoStandby {
		r.noStandby += p.length()
	}
	if p.NoCopy {
		r.noCopy += p.length()
		return
	}
	r.worst = max(r.worst, p.peak())
	for bin, left := 0, p.length(); left > 0 && bin < maxBins; bin++ {
		above := p.above(binLimit(bin))
		r.addToBin(bin, left-above)
		left = above
	}
}

func (r *record) addToBin(bin int, d time.Duration) {
	for len(r.bins) <= bin {
		r.bins = append(r.bins, 0)
	}
	r.bins[bin] += d
}

// known returns the time that the record has samples for.
func (r *record) known() time.Duration {
	sum := r.noCopy
	for _, d := range r.bins {
		sum += d
	}
	return sum
}

// hadCopy reports whether another member had a usable copy at any time of the record.
func (r *record) hadCopy() bool { return len(r.bins) > 0 || r.worst > 0 }
