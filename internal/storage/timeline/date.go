package timeline

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"mars/internal/format/input"
)

var (
	unixForm    = input.Pattern(`^(@[0-9]{1,11}|[0-9]{10})(?:\.([0-9]{1,9}))?$`)
	slashedForm = input.Pattern(`^(0?[1-9]|1[0-2])/(0?[1-9]|1[0-2])/([0-9]{4}) (.+)$`)
	isoT        = input.Pattern(`([0-9])T([0-9])`)
	clockForm   = input.Pattern(`\b([0-9]{1,2}:[0-9]{2})(:[0-9]{2}(?:[.,][0-9]+)?)?(?: ?([AP]M)\b)?`)
	// zoneForm matches an offset, which its name may follow, or a name.
	zoneForm = input.Pattern(`^ ?(?:([-+](?:[01][0-9]|2[0-3]))(?::?([0-5][0-9]))?(?: [A-Z]{3,5})?|(Z|[A-Z]{3,5}))(?: |$)`)
)

// parseTime reads a time as people type it and as programs print it. text is typed with single blanks.
func parseTime(typed, text string, now time.Time) (time.Time, error) {
	if m := unixForm().FindStringSubmatch(text); m != nil {
		seconds, _ := strconv.ParseInt(strings.TrimPrefix(m[1], "@"), 10, 64) // the pattern admits numbers only
		nanos, _ := strconv.ParseInt((m[2] + "000000000")[:9], 10, 64)
		return time.Unix(seconds, nanos).In(now.Location()), nil
	}
	if m := slashedForm().FindStringSubmatch(text); m != nil {
		iso := func(month, day string) string { return fmt.Sprintf("'%s-%02s-%02s %s'", m[3], month, day, m[4]) }
		if one, other := iso(m[1], m[2]), iso(m[2], m[1]); one != other {
			return time.Time{}, &input.AmbiguousError{Text: typed, One: one, Other: other}
		}
	}
	if before, age, ok := strings.Cut(text, ";"); ok && (age == "" || strings.HasSuffix(age, " ago")) { // of systemctl status
		text = before
	}
	c, date, ok := cutClock(isoT().ReplaceAllString(strings.ToUpper(text), "$1 $2"), now.Location())
	if !ok {
		return time.Time{}, noPointInTime(typed)
	}
	day, ok := c.day(date, now)
	if !ok {
		return time.Time{}, noPointInTime(typed)
	}
	return c.onlyTime(typed, day)
}

// wallClock is a time of day in a zone.
type wallClock struct {
	shown    time.Time // its date means nothing
	zone     *time.Location
	zoneName string // which the zone has to have at that time, like CEST; empty: any
}

// cutClock takes the time of day and its zone out of a text in upper case. The rest is the date.
func cutClock(text string, local *time.Location) (c wallClock, date string, ok bool) {
	m := clockForm().FindStringSubmatch(text)
	if m == nil {
		return c, "", false
	}
	before, after, _ := strings.Cut(text, m[0])
	layout := "15:04:05"
	if m[3] != "" {
		layout = "3:04:05PM"
	}
	shown, err := time.Parse(layout, m[1]+cmp.Or(m[2], ":00")+m[3])
	c = wallClock{shown: shown, zone: local}
	if z := zoneForm().FindStringSubmatch(after); z != nil {
		after = after[len(z[0]):]
		switch z[3] {
		case "":
			offset, _ := time.ParseDuration(z[1] + "h0" + z[2] + "m") // the pattern admits numbers only
			c.zone = time.FixedZone("", int(offset.Seconds()))
		case "Z", "UTC", "GMT":
			c.zone = time.UTC
		default:
			c.zoneName = z[3]
		}
	}
	return c, strings.Join(input.Words(before+" "+after), " "), err == nil
}

// on returns the time on the date of day.
func (c wallClock) on(day time.Time) time.Time {
	return time.Date(day.Year(), day.Month(), day.Day(), c.shown.Hour(), c.shown.Minute(), c.shown.Second(), c.shown.Nanosecond(), c.zone)
}

// day reads a date. A day of the week before it has to be right.
func (c wallClock) day(date string, now time.Time) (time.Time, bool) {
	year, month, number := now.In(c.zone).Date()
	today := time.Date(year, month, number, 0, 0, 0, 0, time.UTC)
	switch {
	case date == "YESTERDAY", date == "" && c.on(today).After(now):
		return today.AddDate(0, 0, -1), true
	case date == "TODAY", date == "":
		return today, true
	}
	if day, ok := calendarDay(date, today); ok {
		return day, true
	}
	weekday, rest, _ := strings.Cut(date, " ")
	day, ok := calendarDay(rest, today)
	return day, ok && (strings.EqualFold(weekday, day.Format("Mon")) || strings.EqualFold(weekday, day.Format("Monday")))
}

// calendarDay reads a date. Without a year it is the latest one up to tomorrow, because the clock that has printed it
// can be ahead.
func calendarDay(date string, today time.Time) (time.Time, bool) {
	tomorrow := today.AddDate(0, 0, 1)
	for _, layout := range []string{time.DateOnly, "Jan 2 2006", "2 Jan 2006", "January 2 2006", "2 January 2006"} {
		if day, err := time.Parse(layout, date); err == nil {
			return day, true
		}
		for _, year := range []int{tomorrow.Year(), tomorrow.Year() - 1} {
			if day, err := time.Parse(layout, date+" "+strconv.Itoa(year)); err == nil && !day.After(tomorrow) {
				return day, true
			}
		}
	}
	return time.Time{}, false
}

// onlyTime returns the time on the date of day. It refuses a time of day that the clocks of its zone have skipped or
// shown twice, and the name of a foreign zone: IST is used in India, Ireland and Israel.
func (c wallClock) onlyTime(typed string, day time.Time) (time.Time, error) {
	t := c.on(day)
	if c.zoneName != "" {
		const layout = "2006-01-02 15:04:05.999999999 MST"
		text := day.Format(time.DateOnly) + c.shown.Format(" 15:04:05.999999999 ") + c.zoneName
		if named, err := time.ParseInLocation(layout, text, c.zone); err == nil && named.Location() == c.zone {
			return named, nil
		}
		return time.Time{}, fmt.Errorf("%q is not a point in time: %s is not the zone of this host; write an offset like +0100", typed, c.zoneName)
	}
	var readings [2]time.Time // with the offsets of the day before and of the day after
	var shown [2]bool
	for i, near := range []time.Time{t.Add(-input.Day), t.Add(input.Day)} {
		readings[i] = wallClock{shown: c.shown, zone: time.FixedZone(near.Zone())}.on(day)
		shown[i] = TimeText(readings[i]) == TimeText(readings[i].In(c.zone))
	}
	if !readings[0].Equal(readings[1]) && shown[0] == shown[1] {
		return time.Time{}, fmt.Errorf("%q is not unique, because the clocks were changed then: write '%s', or '%s'",
			typed, TimeText(readings[0]), TimeText(readings[1]))
	}
	return t, nil
}
