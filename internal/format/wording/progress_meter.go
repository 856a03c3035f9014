package wording

import (
	"fmt"
	"time"
)

// This file describes long work on bytes: the share that is done, the rate, and the remaining time.

const (
	window = 20 * time.Second       // the rate is the mean over this interval
	step   = 500 * time.Millisecond // between two samples; a shorter interval gives no rate
)

// ProgressMeter measures one piece of work. Its zero value is ready. It is not safe for concurrent use.
type ProgressMeter struct {
	samples []sample // the oldest one first
	most    int64    // the largest argument of Backlog
}

type sample struct {
	at   time.Time
	done int64
}

// Text records that done of total bytes are done at a time, and describes that. A total of 0 is unknown. Work before the
// first call does not count for the rate, and work that starts over is measured again.
func (m *ProgressMeter) Text(now time.Time, done, total int64) string {
	rate := m.rate(now, done)
	if total <= 0 {
		if rate == 0 {
			return SizeText(done)
		}
		return fmt.Sprintf("%s at %s/s", SizeText(done), SizeText(int64(rate)))
	}
	text := fmt.Sprintf("%d %% of %s", int(100*float64(min(done, total))/float64(total)), SizeText(total))
	if rate > 0 && done < total {
		text += fmt.Sprintf(", %s left at %s/s", SpanText(float64(total-done)/rate), SizeText(int64(rate)))
	}
	return text
}

// Backlog describes work of which only the remaining amount is known, and which can grow. The rate is that at which the
// backlog shrinks.
func (m *ProgressMeter) Backlog(now time.Time, rest int64) string {
	if rest > m.most {
		m.most, m.samples = rest, nil
	}
	return m.Text(now, m.most-rest, m.most)
}

// rate adds a sample, and returns bytes per second; 0 if that is unknown.
func (m *ProgressMeter) rate(now time.Time, done int64) float64 {
	if len(m.samples) == 0 || done < m.samples[0].done {
		m.samples = []sample{{now, done}}
	} else if now.Sub(m.samples[len(m.samples)-1].at) >= step {
		m.samples = append(m.samples, sample{now, done})
	}
	for len(m.samples) > 1 && now.Sub(m.samples[1].at) >= window {
		m.samples = m.samples[1:]
	}
	if first := m.samples[0]; now.Sub(first.at) >= step {
		return float64(max(0, done-first.done)) / now.Sub(first.at).Seconds()
	}
	return 0
}
