package policy

import (
	"cmp"
	"time"

	"mars/cluster/model/refusal"
	"mars/cluster/model/setting"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// Queue is the retention of a member that had none before its archive. It is the longest outage of a store without a
// gap.
var Queue = schema.RetentionPolicy{Keep: time.Hour}

// DefaultInterval is the time between two uploads of new writes.
const DefaultInterval = 10 * time.Second

// maxUploads is how many uploads an archive can keep: half of store.MaxObjects.
const maxUploads = 2 << 20

// CheckRetention returns a usage error for a retention outside of the limits.
func CheckRetention(p schema.RetentionPolicy) error {
	switch {
	case p.Keep < 0 || p.Keep > schema.MaxKeep || p.Keep%time.Second != 0:
		return refusal.Usage("the retention has to be whole seconds, and at most ten years")
	case p.Daily < 0 || p.Daily > schema.MaxDaily:
		return refusal.Usage("--daily takes 0 to %d days", schema.MaxDaily)
	case p.MaxSize != 0 && p.MaxSize < schema.MinMaxSize:
		return refusal.Usage("--max-size has to be at least %s; write a unit, as in 200G", wording.SizeText(schema.MinMaxSize))
	case p.Keep == 0 && p != schema.RetentionPolicy{}:
		return refusal.Usage("0 switches retention off, so --daily and --max-size do not apply")
	}
	return nil
}

// CheckSpans returns a usage error for an archive outside of the limits.
func CheckSpans(keep time.Duration, daily int, lock, interval time.Duration) error {
	switch {
	case keep < time.Hour || keep > schema.MaxKeep:
		return refusal.Usage("an archive keeps from one hour to ten years, as in 7d; %s is outside of that", input.FormatSpan(keep))
	case daily < 0 || daily > schema.MaxDaily:
		return refusal.Usage("--daily takes 0 to %d days", schema.MaxDaily)
	case lock != 0 && (lock < time.Hour || lock > schema.MaxKeep):
		return refusal.Usage("--lock takes from one hour to ten years, as in 30d")
	case interval < time.Second || interval > Queue.Keep/4:
		return refusal.Usage("--interval takes from 1s to 15m")
	case keep/interval > maxUploads:
		return refusal.Usage("that can be more than %d objects: give a longer --interval, or use --daily", maxUploads)
	}
	return nil
}

// CheckArchive returns a usage error for a policy that is neither zero nor valid.
func CheckArchive(w schema.ArchiveWish) error {
	if w == (schema.ArchiveWish{}) {
		return nil
	} else if symlinktree.ValidName(w.Target) != nil { // the text is not repeated, because an address can contain a password
		return refusal.Usage("the desired archive takes the name that marsadm set-target has given a backup target")
	}
	return CheckSpans(Span(w.Keep), w.Daily, Span(w.Lock), Span(WithInterval(w).Interval))
}

// Span converts the seconds of a link. A number that would overflow stays outside of all limits.
func Span(seconds int64) time.Duration {
	return time.Duration(min(max(seconds, -1), 1<<33)) * time.Second
}

// Seconds is the inverse of Span.
func Seconds(d time.Duration) int64 { return int64(d / time.Second) }

// WithInterval gives an archive without an interval the default one.
func WithInterval(w schema.ArchiveWish) schema.ArchiveWish {
	if w.Keep > 0 {
		w.Interval = cmp.Or(w.Interval, Seconds(DefaultInterval))
	}
	return w
}

// LongerRetention returns the retention that keeps all recovery points of two others.
func LongerRetention(x, y schema.RetentionPolicy) schema.RetentionPolicy {
	switch {
	case x.Keep == 0:
		return y
	case y.Keep == 0:
		return x
	case x.MaxSize == 0 || y.MaxSize == 0:
		x.MaxSize, y.MaxSize = 0, 0
	}
	return schema.RetentionPolicy{Keep: max(x.Keep, y.Keep), Daily: max(x.Daily, y.Daily), MaxSize: max(x.MaxSize, y.MaxSize)}
}

// LongerArchive returns an archive with all that a policy adds to it. It keeps its target, and stays within the limits.
func LongerArchive(own, w schema.ArchiveWish) schema.ArchiveWish {
	longer := schema.ArchiveWish{Target: own.Target, Keep: max(own.Keep, w.Keep), Daily: max(own.Daily, w.Daily),
		Lock: max(own.Lock, w.Lock), Interval: min(own.Interval, w.Interval)}
	switch {
	case own.Keep == 0:
		return w
	case own.Target != w.Target || CheckArchive(longer) != nil:
		return own
	}
	return longer
}

// ShortensRetention reports whether next lacks recovery points that old keeps.
func ShortensRetention(old, next schema.RetentionPolicy) bool {
	return LongerRetention(old, next) != next
}

// ShortensArchive reports whether next ends an archive in its target, or keeps or locks less than it.
func ShortensArchive(old, next schema.ArchiveWish) bool {
	return old.Keep > 0 && (next.Target != old.Target || next.Keep < old.Keep || next.Daily < old.Daily || next.Lock < old.Lock)
}

// Words returns a setting as its commands take it.
func (s Settings) Words(k Kind) string {
	switch {
	case !s.Has(k):
		return "off"
	case k == Retention:
		return setting.RetentionWords(s.Retention)
	case Span(s.Archive.Interval) == DefaultInterval:
		s.Archive.Interval = 0
	}
	return setting.ArchiveWords(s.Archive)
}
