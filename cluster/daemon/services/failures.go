package services

import (
	"slices"
	"time"

	"mars/cluster/plan"
)

// failures counts for each step how often it has failed in a row.
type failures struct {
	list         []failure // the latest one last
	deathCounted bool      // the service is down, and that has been counted
}

type failure struct {
	plan.ServiceFailure
	at time.Time
}

func (f *failures) last() plan.ServiceFailure {
	if len(f.list) == 0 {
		return plan.ServiceFailure{}
	}
	last := f.list[len(f.list)-1]
	last.Age = time.Since(last.at)
	return last.ServiceFailure
}

// noteResult counts the end of a step. A start does not clear its failures, because the service can still die.
func (f *failures) noteResult(name plan.ServiceStep, err error) {
	if name == plan.StepStart {
		f.deathCounted = err != nil
		f.clear(plan.StepStop)
		f.clear(plan.StepProbe)
	}
	if name == plan.StepStart || name == plan.StepProbe { // a mount or a probe finds a missing file system again
		f.clear(plan.StepFormat)
	}
	if err != nil {
		f.add(name, err.Error())
	} else if name != plan.StepStart {
		f.clear(name)
	}
}

// noteDeath counts each death of the service as one failed start. died is empty while the service lives.
func (f *failures) noteDeath(died string) {
	if died != "" && !f.deathCounted {
		f.add(plan.StepStart, died)
	}
	f.deathCounted = died != ""
}

// noteVainRestart ends the attempts to start the service here, because each further one would take as long.
func (f *failures) noteVainRestart(defect string) {
	if f.deathCounted {
		return
	}
	f.noteDeath("a restart has not helped: " + defect)
	latest := &f.list[len(f.list)-1]
	latest.Count = max(latest.Count, plan.MaxServiceAttempts)
}

// noteRestart counts a restart of a unit by systemd as a failed start, unless the death before it has been counted.
func (f *failures) noteRestart(unit string) {
	if !f.deathCounted || f.last().Step != plan.StepStart {
		f.add(plan.StepStart, "")
	}
	latest := &f.list[len(f.list)-1]
	latest.Text = "the unit " + unit + " has ended, and systemd has restarted it"
	if latest.Count > 1 {
		latest.Text = "the unit " + unit + " is in a restart loop"
	}
	latest.Loops = true
}

// add keeps the time at which a start has failed for good. Otherwise a restart loop would never look settled enough to
// move.
func (f *failures) add(name plan.ServiceStep, text string) {
	next := failure{plan.ServiceFailure{Step: name, Text: text, Count: 1}, time.Now()}
	for _, earlier := range f.list {
		if earlier.Step != name {
			continue
		}
		next.Count += earlier.Count
		if name == plan.StepStart && earlier.Count >= plan.MaxServiceAttempts {
			next.at = earlier.at
		}
	}
	f.clear(name)
	f.list = append(f.list, next)
}

func (f *failures) clear(name plan.ServiceStep) {
	f.list = slices.DeleteFunc(f.list, func(x failure) bool { return x.Step == name })
}

func (f *failures) clearAll() { f.list = nil }
