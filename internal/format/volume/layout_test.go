package volume

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"mars/internal/format/logrecord"
)

// parse reads a layout without its prefix.
func parse(t *testing.T, text string) Layout {
	t.Helper()
	l, err := Parse(prefix + text)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

const log7 = "-log-000000007-a"

func TestText(t *testing.T) {
	for _, text := range []string{"4096", "volumes=:8+wal:4+:2", "volumes=:8+-:4+" + log7 + "-b:4"} {
		if l, err := Parse(text); err != nil || l.String() != text {
			t.Errorf("%s gives %v, %v", text, l, err)
		}
	}
	for _, bad := range []string{"", "wal:8", "-:8+wal:4", ":8+", ":8+wal", ":8+wal:0", ":8+wal:-4", ":8+a.b:4", ":8+-7:4", ":8+all:4",
		":8+" + strings.Repeat("x", MaxName+1) + ":4", ":4611686018427387903+wal:4611686018427387903"} {
		if l, err := Parse(prefix + bad); err == nil || l.Size() != 0 {
			t.Errorf("%q gives %v, %v", bad, l, err)
		}
	}
	if l, err := Parse("4096 bytes"); err == nil || l.Size() != 4096 {
		t.Errorf("a broken number gives %v, %v", l, err)
	}
}

// Whatever is added, grown and removed, each byte of a volume keeps its address, and no two bytes share one.
func TestAddressesStay(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		l, model := Plain(3), map[string][]int64{First: {0, 1, 2}}
		for range 20 {
			was, name := l, []string{First, "a", "b", "c"}[rng.IntN(4)]
			if name != First && rng.IntN(4) == 0 {
				l = l.Remove(name)
				delete(model, name)
			} else {
				n := 1 + rng.Int64N(3)
				for i := range n {
					model[name] = append(model[name], l.Size()+i)
				}
				l = l.Grow(name, l.SizeOf(name)+n)
			}
			if again, err := Parse(l.String()); err != nil || !slices.Equal(again, l) || !was.LeadsTo(l) || l.LeadsTo(was) != slices.Equal(was, l) {
				t.Fatalf("seed %d: %v after %v; parsed %v, %v", seed, l, was, again, err)
			}
			if err := compare(l, model); err != nil {
				t.Fatalf("seed %d: %v: %v", seed, l, err)
			}
		}
	}
}

// compare checks both directions of the mapping against the addresses of each volume.
func compare(l Layout, model map[string][]int64) error {
	if len(l.Volumes()) != len(model) {
		return fmt.Errorf("volumes %v", l.Volumes())
	}
	for name, addrs := range model {
		if v, _ := l.Find(name); v != (Volume{name, addrs[0], addrs[len(addrs)-1] + 1, int64(len(addrs))}) {
			return fmt.Errorf("volume %+v, addresses %v", v, addrs)
		}
		for off, addr := range addrs {
			want := []Piece{{Volume: name, Addr: addr, Off: int64(off), Len: 1}}
			if a, b := slices.Collect(l.Pieces(addr, 1)), slices.Collect(l.PiecesOf(name, int64(off), 1)); !slices.Equal(a, want) || !slices.Equal(b, want) {
				return fmt.Errorf("%v and %v, want %v", a, b, want)
			}
		}
	}
	return nil
}

func TestFollow(t *testing.T) {
	for _, c := range []struct {
		name, own, next, want string
		needed, awaits        bool
	}{
		{name: "additions", own: ":8", next: ":8+wal:4+:2", want: ":8+wal:4+:2"},
		{name: "removal reached", own: ":8+wal:4", next: ":8+" + log7 + ":4", want: ":8+-:4"},
		{name: "removal not reached", own: ":8+wal:4", next: ":8+" + log7 + ":4+:2", needed: true, want: ":8+wal:4+:2"},
		{name: "grown, then removed", own: ":8+wal:4", next: ":8+" + log7 + ":6", needed: true, want: ":8+-:6", awaits: true},
		{name: "name used again", own: ":8+wal:4", next: ":8+" + log7 + ":4+wal:2", needed: true, want: ":8+-:4+wal:2", awaits: true},
	} {
		got, awaited := parse(t, c.own).Follow(parse(t, c.next), func(Volume, logrecord.Name) bool { return c.needed })
		if !slices.Equal(got, parse(t, c.want)) || awaited.IsZero() == c.awaits {
			t.Errorf("%s: %v, awaits %v", c.name, got, awaited)
		}
	}
}

func TestKeep(t *testing.T) {
	for _, c := range []struct {
		name, own, published string
		before               int64
		want                 string
	}{
		{"lacks a volume", ":8+wal:4+tmp:2", ":8+wal:4+tmp:2", 12, ":8+wal:4+-:2"},
		{"another primary has added one", ":8", ":8+wal:4+:2", 8, ":8+-:4+:2"},
		{"another primary has removed one", ":8+wal:4", ":8+-:4", 12, ":8+wal:4"},
		{"another primary has grown the first", ":8+wal:4", ":16", 12, ":8+wal:4+-:4"},
		{"another volume of the same name", ":8+wal:4", ":8+-:4+wal:4", 12, ":8+wal:4+-:4"},
	} {
		if got := parse(t, c.own).Keep(c.before, parse(t, c.published)); !slices.Equal(got, parse(t, c.want)) {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

func TestDated(t *testing.T) {
	own, published := parse(t, ":8+-:8"), parse(t, ":8+"+log7+":4+wal:2")
	for needed, want := range map[bool]string{true: ":8+" + log7 + ":4+-log-000000009-b:4", false: ":8+-:4+-log-000000009-b:4"} {
		got := own.Dated(published, logrecord.Name{Seq: 9, Host: "b"}, func(int64, int64) bool { return needed })
		if !slices.Equal(got, parse(t, want)) {
			t.Errorf("needed %t: %v", needed, got)
		}
	}
}
