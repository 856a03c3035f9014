package repair

import "time"

// failure is why a member was excluded.
type failure struct {
	err error
	at  time.Time
}

// Failure returns why a member is excluded at present; nil if it is not. Without exclusions, each of many reads would
// wait for the same member.
func (r *Reader) Failure(member string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failureLocked(member)
}

func (r *Reader) failureLocked(member string) error {
	f := r.failures[member]
	if float64(time.Since(f.at)) >= r.policy.exclusion*float64(r.cfg.Timeout) {
		return nil
	}
	return f.err
}

// Exclude keeps ReadFrom from asking a member, for as long as the Purpose says. It does not extend an exclusion.
func (r *Reader) Exclude(member string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failureLocked(member) != nil {
		return
	}
	r.failures[member] = failure{err: err, at: time.Now()}
	if r.cfg.Excluded != nil {
		r.cfg.Excluded(member, err)
	}
}
