package history

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"mars/logfile"
	"mars/symlinktree"
)

// historyOf returns the history that these version links describe, of hosts whose position is not known.
func historyOf(list map[int]map[string]symlinktree.Version) *History {
	var all []link
	for _, hosts := range list {
		for host, v := range hosts {
			all = append(all, newLink(host, v))
		}
	}
	slices.SortFunc(all, compare)
	return newHistory("r", links{all})
}

// A log of an abandoned branch does not follow the position of a node on the other branch, so that the node need not
// refuse its deletion. Otherwise the trees never become equal.
func TestFollows(t *testing.T) {
	name := func(seq int, host string) logfile.Name { return logfile.Name{Seq: seq, Host: host} }
	v := map[int]map[string]symlinktree.Version{}
	add := func(seq int, origin string, prev symlinktree.Version) symlinktree.Version {
		l := symlinktree.Version{Digest: symlinktree.ZeroDigest, Seq: seq, Origin: origin, Prev: prev.Head()}
		if v[seq] == nil {
			v[seq] = map[string]symlinktree.Version{}
		}
		v[seq][origin] = l
		return l
	}
	one := add(1, "a", symlinktree.Version{Digest: symlinktree.ZeroDigest, Origin: "a"})
	two := add(2, "a", one)
	add(12, "a", two) // after emergency mode, which leaves numbers out
	b := add(3, "b", two)
	add(4, "b", b)
	h := historyOf(v)
	for _, c := range []struct {
		from, log logfile.Name
		want      bool
	}{
		{name(1, "a"), name(2, "a"), true},
		{name(1, "a"), name(4, "b"), true},
		{name(2, "a"), name(12, "a"), true},
		{name(3, "b"), name(12, "a"), false},
		{name(4, "b"), name(12, "a"), false},
		{name(2, "a"), name(5, "b"), false},
	} {
		if got := h.Follows(c.from, c.log); got != c.want {
			t.Errorf("%v follows %v: %v, want %v", c.log, c.from, got, c.want)
		}
	}
}

func TestHistoryHas(t *testing.T) {
	at := func(seq int, host string, off int64) logfile.Position {
		return logfile.Position{Log: logfile.Name{Seq: seq, Host: host}, Offset: off}
	}
	// a wrote log 1 up to 100 and log 2 up to 50. b continued at 60 of log 1, a has followed it, and is primary again
	// in log 4.
	v := map[int]map[string]symlinktree.Version{}
	links := func(host string, list ...symlinktree.Version) {
		for _, l := range list {
			if v[l.Seq] == nil {
				v[l.Seq] = map[string]symlinktree.Version{}
			}
			v[l.Seq][host] = l
		}
	}
	one := symlinktree.NewVersion(1, "a", 60, "")
	two := symlinktree.NewVersion(2, "b", 30, one.String())
	three := symlinktree.NewVersion(3, "b", 0, two.String())
	four := symlinktree.NewVersion(4, "a", 0, three.String())
	links("a", one, two, three, four)
	hole := symlinktree.Version{Digest: symlinktree.ZeroDigest, Seq: 14, Origin: "a"}
	links("a", hole, symlinktree.NewVersion(15, "a", 10, hole.String()))
	h := historyOf(v)
	for _, c := range []struct {
		now, p logfile.Position
		want   bool
	}{
		{at(4, "a", 0), at(1, "a", 60), true},
		{at(4, "a", 0), at(1, "a", 61), false},
		{at(4, "a", 0), at(2, "a", 10), false},
		{at(4, "a", 0), at(2, "b", 30), true},
		{at(4, "a", 0), at(3, "b", 0), false}, // it can be another log 3
		{at(4, "a", 0), at(1, "a", 0), true},
		{at(4, "a", 7), at(4, "a", 7), true},
		{at(4, "a", 7), at(4, "a", 8), false},
		{at(5, "a", 7), at(4, "a", 7), false}, // its version link is missing here
		{at(15, "a", 10), at(4, "a", 7), false},
	} {
		if got := h.Has("a", c.now, c.p); got != c.want {
			t.Errorf("a at %v has %v: %v, want %v", c.now, c.p, got, c.want)
		}
	}
	for p, want := range map[logfile.Position]logfile.Position{
		at(4, "a", 0): at(2, "b", 30), at(4, "a", 3): at(4, "a", 3), at(5, "a", 0): at(5, "a", 0), at(15, "a", 0): at(15, "a", 0), at(1, "a", 0): at(1, "a", 0),
	} {
		if got := h.Written("a", p); got != want {
			t.Errorf("the last write before %v is at %v, want %v", p, got, want)
		}
	}
}

// TestSince: the logs between the current one of a node and an earlier position, by its own version links.
func TestSince(t *testing.T) {
	name := func(seq int, host string) logfile.Name { return logfile.Name{Seq: seq, Host: host} }
	v := map[int]map[string]symlinktree.Version{}
	add := func(host string, seq int, origin string, pos int64, prev string) string {
		l := symlinktree.NewVersion(seq, origin, pos, prev)
		if v[seq] == nil {
			v[seq] = map[string]symlinktree.Version{}
		}
		v[seq][host] = l
		return l.String()
	}
	// a wrote log 1 up to 100 and continued in 2 and, after a gap, in 14; b left log 1 at 60.
	one := add("a", 1, "a", 100, "")
	two := add("a", 2, "a", 50, one)
	hole := symlinktree.Version{Digest: symlinktree.ZeroDigest, Seq: 13, Origin: "a"}
	v[13] = map[string]symlinktree.Version{"a": hole}
	add("a", 14, "a", 70, hole.String())
	_ = two
	short := add("b", 1, "a", 60, "")
	add("b", 2, "b", 10, short)
	// d entered emergency mode in log 3, was restarted in it, and entered it again: there is no log between the two
	// gaps.
	add("d", 3, "d", 100, "")
	for _, seq := range []int{13, 24} {
		if v[seq] == nil {
			v[seq] = map[string]symlinktree.Version{}
		}
		hole = symlinktree.Version{Digest: symlinktree.ZeroDigest, Seq: seq, Origin: "d"}
		v[seq]["d"] = hole
	}
	add("d", 25, "d", 5, hole.String())
	h := historyOf(v)

	for _, c := range []struct {
		host    string
		current logfile.Name
		base    logfile.Position
		want    []Stretch
	}{
		{"a", name(2, "a"), logfile.Position{Log: name(1, "a"), Offset: 60}, []Stretch{{Log: name(2, "a"), To: -1}, {Log: name(1, "a"), From: 60, To: 100}}},
		{"b", name(2, "b"), logfile.Position{Log: name(1, "a"), Offset: 60}, []Stretch{{Log: name(2, "b"), To: -1}, {Log: name(1, "a"), From: 60, To: 60}}},
		{"b", name(2, "b"), logfile.Position{Log: name(1, "a"), Offset: 61}, nil}, // b never had this
		{"a", name(1, "a"), logfile.Position{Log: name(1, "a"), Offset: 60}, []Stretch{{Log: name(1, "a"), From: 60, To: -1}}},
		{"a", name(14, "a"), logfile.Position{Log: name(2, "a"), Offset: 50}, []Stretch{{Log: name(14, "a"), To: -1, Gap: 2}, {Log: name(2, "a"), From: 50, To: 50}}},
		{"d", name(25, "d"), logfile.Position{Log: name(3, "d"), Offset: 60}, []Stretch{{Log: name(25, "d"), To: -1, Gap: 3}, {Log: name(3, "d"), From: 60, To: 100}}},
		{"a", name(14, "a"), logfile.Position{Log: name(2, "b"), Offset: 5}, nil},                                                      // on another branch
		{"a", name(2, "a"), logfile.Position{Log: name(3, "a")}, nil},                                                                  // later than the current log
		{"c", name(2, "a"), logfile.Position{Log: name(1, "a")}, []Stretch{{Log: name(2, "a"), To: -1}, {Log: name(1, "a"), To: 100}}}, // by the links of a
		{"a", name(5, "a"), logfile.Position{Log: name(1, "a")}, nil},                                                                  // its version link has not arrived
	} {
		t.Run(fmt.Sprintf("%s from %v to %v", c.host, c.base, c.current), func(t *testing.T) {
			got, err := h.Since(c.host, c.current, c.base)
			if !slices.Equal(got, c.want) || (err != nil) != (c.want == nil) {
				t.Errorf("%+v, %v, want %+v", got, err, c.want)
			}
			if err != nil && !errors.Is(err, ErrUnknown) && !errors.Is(err, ErrOther) {
				t.Errorf("error %v, want ErrUnknown or ErrOther", err)
			}
		})
	}
}
