package service

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"mars/internal/format/conf"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// The defaults of a health check, and the limit of its durations.
const (
	DefaultCheckEvery     = 5 * time.Second
	DefaultCheckTimeout   = 10 * time.Second
	DefaultRestartTimeout = 5 * time.Minute
	MaxCheckSpan          = time.Hour
)

// NotReadyLimit is for how long a health check has to fail until that is critical, also if marsd keeps waiting.
const NotReadyLimit = 30 * time.Second

// ErrCheckUnusable marks the result of a health check that could not be run. It tells nothing about the application.
var ErrCheckUnusable = errors.New("cannot be run")

// ErrNotReady marks the result of a health check whose application is alive, but serves no clients yet, as a database in
// its crash recovery. That causes no restart, but the service does not count as running.
var ErrNotReady = errors.New("finds the application not ready")

// Check is the health check of a service, with its defaults filled in. The zero value stands for none.
type Check struct {
	Name    string
	Every   time.Duration // between two runs
	Timeout time.Duration // of a run

	RestartTimeout time.Duration // for so long it may keep failing after a restart, until the service has failed
}

// parseCheck refuses a health check that no command would have stored.
func parseCheck(given schema.HealthCheck) (schema.HealthCheck, error) {
	if _, err := conf.ParseCheckName(given.Name); err != nil {
		return schema.HealthCheck{}, err
	}
	for _, seconds := range []int64{given.Every, given.Timeout, given.RestartTimeout} {
		if seconds < 0 || seconds > int64(MaxCheckSpan/time.Second) {
			return schema.HealthCheck{}, fmt.Errorf("%d seconds are not between 1s and %s", seconds, input.FormatSpan(MaxCheckSpan))
		}
	}
	return given, nil
}

// checkOf takes a broken link for none, because a fault of the test must not keep the application from starting.
func checkOf(t schema.Reader, r symlinktree.Resource) schema.HealthCheck {
	link := schema.ServiceCheck.Of(r)
	if !link.Exists(t) {
		return schema.HealthCheck{}
	}
	check, _ := parseCheck(link.Get(t))
	return check
}

// CheckInForce returns the health check, unless the service runs no units that it could test.
func (w Spec) CheckInForce() Check {
	if w.Check.Name == "" || len(w.Units) == 0 || w.Hold.Reason != "" {
		return Check{}
	}
	return Check{
		Name:    w.Check.Name,
		Every:   cmp.Or(time.Duration(w.Check.Every)*time.Second, DefaultCheckEvery),
		Timeout: cmp.Or(time.Duration(w.Check.Timeout)*time.Second, DefaultCheckTimeout),

		RestartTimeout: cmp.Or(time.Duration(w.Check.RestartTimeout)*time.Second, DefaultRestartTimeout),
	}
}

// WhyUnchecked returns why a member would run the service without its health check; "" if it would run the check, or
// has not looked for it yet. Such a member stays a standby, because an unchecked application is better than none.
func WhyUnchecked(t symlinktree.Reader, r symlinktree.Resource, host string) string {
	name := Wanted(t, r).CheckInForce().Name
	if name == "" {
		return ""
	}
	if report := schema.Service.Of(r, host).Get(t); report.Check == name {
		return report.CheckObstacle
	}
	return ""
}

// HasLookedForCheck reports whether WhyUnchecked has the final answer for a member.
func HasLookedForCheck(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	report := schema.Service.Of(r, host).Get(t)
	return report.Check == Wanted(t, r).CheckInForce().Name
}
