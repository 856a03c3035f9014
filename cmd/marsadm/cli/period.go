package cli

import (
	"errors"
	"time"

	"mars/cluster/model/refusal"
	"mars/internal/format/input"
	"mars/internal/storage/timeline"
)

var optSince = newOption(0, positiveSpan, option{name: "since", value: "SPAN", strict: true,
	complete: offer("1h", "24h", "7d", "30d", "90d"), help: "show only this much of the past"})

// periodEnds are the options with which events and report take the begin and the end of a period.
var periodEnds = uses(
	optFrom.withHelp("begin at this date or time, such as 2027-01-01 or '2027-01-01 18:00'"),
	optTo.withHelp("end at this time; a date includes that day"),
)

func positiveSpan(text string) (time.Duration, error) {
	span, err := input.Span(text)
	if err == nil && span <= 0 {
		err = errors.New("it needs a duration such as 24h")
	}
	return span, err
}

// period is the time from From up to, but without, To. A zero time is no limit.
type period struct{ From, To time.Time }

func (p period) contains(t time.Time) bool {
	return !t.Before(p.From) && (p.To.IsZero() || t.Before(p.To))
}

// askedPeriod returns the period of --since, --from and --to.
func askedPeriod(s *session, now time.Time) (p period, err error) {
	if optSince.given(s) && optFrom.given(s) {
		return p, refusal.Usage("%s: give either --since or --from", s.Command)
	}
	if optSince.given(s) {
		p.From = now.Add(-optSince.of(s))
	}
	if optFrom.given(s) {
		p.From, _, err = parseDateOrTime(optFrom.of(s), now)
		if err != nil {
			return p, refusal.Usage("--from: %v", err)
		}
	}
	if optTo.given(s) {
		_, p.To, err = parseDateOrTime(optTo.of(s), now)
		if err != nil {
			return p, refusal.Usage("--to: %v", err)
		}
	}
	switch {
	case p.From.After(now):
		return p, refusal.Usage("%s: the period begins in the future", s.Command)
	case !p.To.IsZero() && !p.To.After(p.From):
		return p, refusal.Usage("%s: the period has to end after its begin", s.Command)
	}
	return p, nil
}

// parseDateOrTime returns the begin and the end of a day in the zone of now, or a time as both.
func parseDateOrTime(text string, now time.Time) (begin, end time.Time, err error) {
	if day, err := time.ParseInLocation(time.DateOnly, text, now.Location()); err == nil {
		return day, day.AddDate(0, 0, 1), nil
	}
	at, err := timeline.ParsePointInTime(text, now)
	if _, isAmbiguous := errors.AsType[*input.AmbiguousError](err); isAmbiguous {
		return begin, end, err
	}
	if err != nil || at.Time.IsZero() {
		return begin, end, errors.New(input.ShellWord(text) + " is no date like 2027-01-31, and no time like '2027-01-31 18:00 +0100'")
	}
	return at.Time, at.Time, nil
}
