package trend

import "time"

// RPOPeriod has the records of one resource between two times.
type RPOPeriod struct {
	From, Until time.Time
	Created     time.Time  // of the resource; zero: before the oldest record
	records     []dated    // by their beginning
	unprotected []interval // before the first complete copy; records has nothing of that time
}

// RPOFigures sum up a period. Within, Outside, Unknown and Unprotected add up to its length.
type RPOFigures struct {
	Within  time.Duration // the target was met
	Outside time.Duration // it was missed
	Unknown time.Duration
	// Unprotected is the time before the first complete copy of a new resource. No other figure includes it.
	Unprotected time.Duration

	NoStandby time.Duration
	NoCopy    time.Duration // the part of Outside in which no other member had a usable copy

	Measured bool          // there are values for Worst
	Worst    time.Duration // the most data at risk, apart from NoCopy
	WorstEnd time.Time     // the end of the record that has Worst
	// P99 is a limit that the data at risk kept for 99 % of the known time. HasP99 is false if nothing is known, or if
	// NoCopy is more than the remaining percent.
	P99    time.Duration
	HasP99 bool

	Targets []time.Duration // in the order in which they applied
}

// Figures sums the records up.
func (p RPOPeriod) Figures() RPOFigures {
	var f RPOFigures
	var sum record
	var previous dated // the record that reaches furthest
	for _, r := range p.records {
		known := min(r.known(), r.end.Sub(r.begin))
		overlap := max(0, earlier(r.end, previous.end).Sub(r.begin))
		both := func(a, b time.Duration) time.Duration { return common(r, previous, a, b, overlap) }
		bothOutside := both(r.outside, previous.outside)
		f.Within += known - r.outside - (overlap - bothOutside)
		f.Outside += r.outside - bothOutside
		f.NoStandby += r.noStandby - both(r.noStandby, previous.noStandby)
		f.NoCopy += r.noCopy - both(r.noCopy, previous.noCopy)
		if r.end.After(previous.end) {
			previous = r
		}

		sum.noCopy += r.noCopy
		for bin, d := range r.bins {
			sum.addToBin(bin, d)
		}
		if (len(r.bins) > 0 || r.worst > 0) && (!f.Measured || r.worst > f.Worst) {
			f.Measured, f.Worst, f.WorstEnd = true, r.worst, r.end
		}
		if n := len(f.Targets); n == 0 || f.Targets[n-1] != r.target {
			f.Targets = append(f.Targets, r.target)
		}
	}
	for _, i := range p.unprotected {
		f.Unprotected += i.end.Sub(i.begin)
	}
	length := max(0, p.Until.Sub(p.From)) - f.Unprotected
	f.Outside = min(f.Outside, length)
	f.NoStandby = min(f.NoStandby, length)
	f.NoCopy = min(f.NoCopy, f.Outside)
	f.Within = min(max(0, f.Within), length-f.Outside)
	f.Unknown = length - f.Within - f.Outside
	f.P99, f.HasP99 = sum.percentile99()
	f.P99 = min(f.P99, f.Worst)
	return f
}

// common returns for how long two overlapping records must both have had a state that lasted for inA and inB.
func common(a, b dated, inA, inB, overlap time.Duration) time.Duration {
	during := func(r dated, lasted time.Duration) time.Duration { return max(0, lasted-(r.end.Sub(r.begin)-overlap)) }
	return max(0, during(a, inA)+during(b, inB)-overlap)
}

// percentile99 returns the limit of the first bin above which lies at most a percent of the known time.
func (r *record) percentile99() (limit time.Duration, ok bool) {
	all := r.known()
	above := all
	for bin, d := range r.bins {
		above -= d
		if above <= all/100 {
			return binLimit(bin), true
		}
	}
	return 0, false
}

// RPOStep is one column of a chart.
type RPOStep struct {
	Peak    time.Duration
	Known   bool // there is a value for Peak
	Gap     bool // a noticeable part of the step is unknown
	Outside bool // the target was missed
	// Unprotected is set if the step has time before the first complete copy.
	Unprotected bool
}

// Steps divides the period into n steps. A record counts for each step that it touches.
func (p RPOPeriod) Steps(n int) []RPOStep {
	steps, known := make([]RPOStep, n), make([]time.Duration, n)
	width := max(1, p.Until.Sub(p.From)/time.Duration(n))
	for _, r := range p.records {
		begin, end := r.begin.Sub(p.From), r.end.Sub(p.From)
		share := float64(r.known()) / float64(max(1, end-begin))
		first := min(int(begin/width), n-1)
		for i := first; i < n && (i == first || time.Duration(i)*width < end); i++ {
			s, from := &steps[i], time.Duration(i)*width
			s.Peak = max(s.Peak, r.worst)
			s.Known = true
			s.Outside = s.Outside || r.outside > 0
			known[i] += time.Duration(share * float64(min(end, from+width)-max(begin, from)))
		}
	}
	for _, u := range p.unprotected {
		begin, end := u.begin.Sub(p.From), u.end.Sub(p.From)
		for i := int(begin / width); i < n && time.Duration(i)*width < end; i++ {
			from := time.Duration(i) * width
			steps[i].Unprotected = true
			known[i] += min(end, from+width) - max(begin, from)
		}
	}
	for i := range steps {
		steps[i].Gap = known[i] < width-width/20
	}
	return steps
}
