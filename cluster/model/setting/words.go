package setting

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"mars/internal/format/input"
	"mars/internal/format/schema"
)

// wording returns a link in the words of its command; empty if no such command has written it. decoded has the type of
// the link in the schema.
type wording func(v Value, decoded any) string

func asStored(v Value, _ any) string   { return v.Stored }
func asFields(v Value, _ any) string   { return strings.ReplaceAll(v.Stored, ",", " ") }
func asOfVolume(v Value, _ any) string { return v.Stored + " (volume " + v.At.Key + ")" }
func withPath(v Value, _ any) string   { return v.Stored + " " + v.Path }

func noted(note string) wording {
	return func(v Value, _ any) string { return v.Stored + " (" + note + ")" }
}

func asSpan(_ Value, seconds any) string    { return span(seconds.(int64)) }
func asSwitch(_ Value, on any) string       { return either(on.(bool), "on", "off") }
func asAdmission(_ Value, token any) string { return either(token.(bool), "token", "secret") }
func asVolumeDisk(v Value, disk any) string { return v.At.Key + "=" + disk.(schema.DiskOfVolume).Path }
func asRetained(v Value, state any) string {
	return asRetention(v, state.(schema.TimelineState).Policy())
}

func asTraffic(v Value, kib any) string {
	return strings.TrimSpace(v.At.Key + " " + input.FormatSize(kib.(int64)<<10) + " " + v.At.Peer)
}

func asTarget(v Value, t any) string        { return v.At.Key + " " + t.(schema.TargetState).Address }
func asArchivePolicy(_ Value, w any) string { return ArchiveWords(w.(schema.ArchiveWish)) }
func asRetention(_ Value, p any) string     { return RetentionWords(p.(schema.RetentionPolicy)) }

// RetentionWords returns a retention as its commands take it.
func RetentionWords(p schema.RetentionPolicy) string {
	return input.FormatSpan(p.Keep) + option("daily", p.Daily, p.Daily) + option("max-size", p.MaxSize, input.FormatSize(p.MaxSize))
}

func asArchive(_ Value, decoded any) string {
	a := decoded.(schema.ArchiveState)
	return ArchiveWords(schema.ArchiveWish{Target: cmp.Or(a.Name, a.Target), Keep: a.Keep, Daily: a.Daily, Interval: a.Interval, Lock: a.Lock})
}

// ArchiveWords returns an archive as its commands take it.
func ArchiveWords(a schema.ArchiveWish) string {
	return a.Target + " " + span(a.Keep) + option("daily", a.Daily, a.Daily) +
		option("interval", a.Interval, span(a.Interval)) + option("lock", a.Lock, span(a.Lock))
}

func asFailover(_ Value, decoded any) string {
	s := decoded.(schema.FailoverSettings)
	to := strings.Join(s.To, ",")
	return either(s.Enabled(), string(s.Switch), "off") + option("max-loss", s.MaxLoss, input.FormatDuration(s.MaxLoss)) +
		option("after", s.After, input.FormatDuration(s.After)) + option("drop-after", s.DropAfter, input.FormatDuration(s.DropAfter)) +
		option("to", to, to) + option("min-copies", s.MinCopies, s.MinCopies)
}

func asCopies(_ Value, decoded any) string {
	w := decoded.(schema.CopyPolicy)
	return fmt.Sprint(w.Copies) + option("pool", w.Pool, w.Pool) + option("spread", w.Spread, w.Spread) +
		option("replace-after", w.ReplaceAfter, span(w.ReplaceAfter))
}

func asKey(_ Value, decoded any) string {
	k := decoded.(schema.NodeKey)
	return either(k.Revoked, "none", k.Key)
}

// asFirstLog is empty for the link that each join writes.
func asFirstLog(_ Value, decoded any) string {
	first := decoded.(schema.FirstLog)
	return either(first.NotCopied, fmt.Sprint(first.Seq), "")
}

func either(first bool, a, b string) string {
	if first {
		return a
	}
	return b
}

func span(seconds int64) string { return input.FormatSpan(time.Duration(seconds) * time.Second) }

// option returns an option with a text, unless its value is zero.
func option[T comparable](name string, value T, text any) string {
	return either(value == *new(T), "", fmt.Sprintf(" --%s %v", name, text))
}
