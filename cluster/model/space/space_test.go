package space

import "testing"

func TestLevels(t *testing.T) {
	for _, tc := range []struct {
		name      string
		was, free int // MiB
		want      int
		kib       int // added to free
	}{
		{"enough space", 0, 64, 0, 0},
		{"at the first threshold", 0, 32, 0, 0},
		{"below it", 0, 31, 1, 0},
		{"below the second threshold", 0, 23, 2, 0},
		{"below the third threshold", 0, 15, 3, 0},
		{"below the fourth threshold, at once", 0, 7, 4, 0},
		{"1 MiB more is not enough to leave level 4", 4, 8, 4, 0},
		{"the margin is enough", 4, 9, 3, 0},
		{"only one level at a time, however much is free", 4, 64, 3, 0},
		{"next step", 3, 64, 2, 0},
		{"last step", 1, 64, 0, 0},
		{"last step needs the margin", 1, 32, 1, 0},
		{"more levels again when space shrinks", 1, 6, 4, 0},
		{"no space", 0, 0, 4, 0},
	} {
		if got := eightEach().nextLevel(tc.was, int64(tc.free)*mib, 64*mib); got != tc.want {
			t.Errorf("%s: level %d, want %d", tc.name, got, tc.want)
		}
	}
	r, err := ParseReserves("2G:1%,2%, 64K,100")
	if err != nil {
		t.Fatal(err)
	}
	if got := r.threshold(1, 1<<30); got != 1<<30/100+1<<30/50+64<<10+100 {
		t.Errorf("the first threshold is %d, want the sum of all four reserves", got)
	}
	if rest, all := eightEach().Rest(40*mib, 64*mib); rest != 8*mib || all != 32*mib {
		t.Errorf("%d of %d bytes are left above the reserves, want 8 of 32 MiB", rest, all)
	}
	if rest, all := eightEach().Rest(4*mib, 16*mib); rest != 0 || all != 0 {
		t.Errorf("%d of %d bytes are left on a file system smaller than its reserves, want 0 of 0", rest, all)
	}
}

func TestParseReserves(t *testing.T) {
	for _, s := range []string{DefaultReserves().String(), "1,2,3,4", "1%,2%,3.5%,100%", "1G:1%,1G:1%,1G:1%,8M"} {
		r, err := ParseReserves(s)
		if err != nil {
			t.Errorf("%q is refused: %v", s, err)
			continue
		}
		again, err := ParseReserves(r.String())
		if err != nil || again != r {
			t.Errorf("%q becomes %q: %v", s, r, err)
		}
		if err := r.Validate(); err != nil {
			t.Error(err)
		}
	}
	for _, s := range []string{"", "1,2,3", "1,2,3,4,5", "1,2,3,0", "1,2,3,-1", "1,2,3,x", "1,2,3,101%", "1,2,3,0%", "1,2,3,NaN%", "1,2,3,:1%", "1,2,3,1:", "1,2,3,9999999999999G", "1,2,3,%"} {
		if _, err := ParseReserves(s); err == nil {
			t.Errorf("%q was accepted", s)
		}
	}
	if err := (Reserves{}).Validate(); err == nil {
		t.Error("empty reserves were accepted")
	}
}

func TestInEmergency(t *testing.T) {
	for _, tc := range []struct {
		name             string
		was              bool
		level            int
		limit, rest, all int64
		want             bool
	}{
		{"no limit, space", false, 0, 0, 10, 100, false},
		{"level 4", false, 4, 0, 0, 100, true},
		{"level 3", false, 3, 0, 10, 100, false},
		{"in emergency mode, level 1", true, 1, 0, 10, 100, true},
		{"in emergency mode, level 0", true, 0, 0, 10, 100, false},
		{"above the limit", false, 0, 40, 40, 100, false},
		{"below the limit", false, 0, 40, 39, 100, true},
		{"in emergency mode, at the limit", true, 0, 40, 40, 100, true},
		{"in emergency mode, one percent above the limit", true, 0, 40, 41, 100, false},
		{"limit 100, empty file system", false, 0, 100, 100, 100, false},
		{"limit 100, in emergency mode, empty file system", true, 0, 100, 100, 100, false},
		{"a file system smaller than its reserves", false, 0, 40, 0, 0, false},
	} {
		if got := inEmergency(tc.was, tc.level, tc.limit, tc.rest, tc.all); got != tc.want {
			t.Errorf("%s: emergency mode %v, want %v", tc.name, got, tc.want)
		}
	}
}

func eightEach() (r Reserves) {
	for i := range r {
		r[i] = Amount{Bytes: 8 * mib}
	}
	return r
}

const mib = 1 << 20
