package notifier

import (
	"maps"
	"reflect"

	"mars/internal/format/schema"
)

// mergeMessages returns the ledger that follows from two. If one is a later version of the other, that is the result.
// Otherwise both sides of a partition have sent messages, and the result has the problems of both, so that each of them
// gets its end.
func mergeMessages(own, other schema.Ledger) schema.Ledger {
	switch {
	case !hasNews(other, own):
		return own
	case !hasNews(own, other):
		return other
	}
	both := clone(own)
	both.Sender = min(own.Sender, other.Sender)
	for node, count := range other.Version {
		both.Version[node] = max(both.Version[node], count)
	}
	for key, told := range other.Open {
		if known, ok := both.Open[key]; !ok || told.Time > known.Time {
			both.Open[key] = told
		}
	}
	for node, told := range other.Failovers {
		if told.Time > both.Failovers[node].Time {
			both.Failovers[node] = told
		}
	}
	return both
}

// hasNews reports whether a ledger has a change that known lacks.
func hasNews(ledger, known schema.Ledger) bool {
	for node, count := range ledger.Version {
		if count > known.Version[node] {
			return true
		}
	}
	return false
}

// successor returns a copy of a ledger as the next version by a node.
func successor(ledger schema.Ledger, node string) schema.Ledger {
	next := clone(ledger)
	next.Sender = node
	next.Version[node]++
	return next
}

// clone returns a copy whose maps can be written.
func clone(ledger schema.Ledger) schema.Ledger {
	return schema.Ledger{Sender: ledger.Sender, Version: copyOf(ledger.Version), Open: copyOf(ledger.Open),
		Failovers: copyOf(ledger.Failovers)}
}

func copyOf[V any](from map[string]V) map[string]V {
	to := make(map[string]V, len(from))
	maps.Copy(to, from)
	return to
}

// withoutRefused returns a later ledger without the problems and failovers that only refused messages have announced, so
// that they are news again. before and after are the ledgers around these messages.
func withoutRefused(later, before, after schema.Ledger) schema.Ledger {
	later = clone(later)
	revert(later.Open, before.Open, after.Open)
	revert(later.Failovers, before.Failovers, after.Failovers)
	return later
}

// revert undoes in later each entry that has not changed since after.
func revert[V any](later, before, after map[string]V) {
	for key, refused := range after {
		if !reflect.DeepEqual(later[key], refused) {
			continue
		}
		delete(later, key)
		if known, existed := before[key]; existed {
			later[key] = known
		}
	}
}

// shorten returns a smaller ledger: first without the names of resources, then without texts, then with fewer problems,
// then with fewer failovers. A node that continues with it repeats what is missing. ok is false if nothing is left to
// remove.
func shorten(ledger schema.Ledger) (shorter schema.Ledger, ok bool) {
	shorter = clone(ledger)
	for key, told := range shorter.Open {
		ok = ok || len(told.Names) > 0 || len(told.Worst) > 0
		told.Names = nil
		told.Worst = nil
		shorter.Open[key] = told
	}
	if ok {
		return shorter, true
	}
	for key, told := range shorter.Open {
		ok = ok || told.Text != ""
		told.Text = ""
		shorter.Open[key] = told
	}
	return shorter, ok || dropLast(shorter.Open) || dropLast(shorter.Failovers)
}

func dropLast[V any](from map[string]V) (dropped bool) {
	last := ""
	for key := range from {
		last = max(last, key)
		dropped = true
	}
	delete(from, last)
	return dropped
}
