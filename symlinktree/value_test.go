package symlinktree

import (
	"errors"
	"strings"
	"testing"

	"mars/internal/format/schema"
	"mars/internal/format/value"
)

// The digests of version links equal those of md5sum.
func TestVersionVectors(t *testing.T) {
	zeros := ZeroDigest
	v1 := NewVersion(1, "hostA", 4096, "").String()
	v2 := NewVersion(2, "hostA", 8192, v1).String()
	for _, tc := range []struct {
		name string
		got  Version
		want string
	}{
		{"first, empty", NewVersion(1, "hostA", 0, ""), "6f2d44f952a35ec2801bd0a41c4d0f48,log-000000001-hostA,0:"},
		{"first, written", NewVersion(1, "hostA", 4096, ""), "b94d62b8fb4cabcd99b10d2047b67bee,log-000000001-hostA,4096:"},
		{"first ignores a predecessor", NewVersion(1, "hostA", 4096, zeros+",log-000000000-hostA,0:"), v1},
		{"second", NewVersion(2, "hostA", 8192, v1), "b5ce8bcaff42a94dfc61997288c19f83,log-000000002-hostA,8192:b94d62b8fb4cabcd99b10d2047b67bee,log-000000001-hostA,4096"},
		{"third, other origin", NewVersion(3, "hostB", 0, v2), "714ef5cfe1bb0a00342b5183178d06e6,log-000000003-hostB,0:b5ce8bcaff42a94dfc61997288c19f83,log-000000002-hostA,8192"},
		{"created again", NewVersion(100001, "hostA", 0, zeros+",log-000100000-hostA,0:"), "0811357c82fe91b8f00e56a07136201a,log-000100001-hostA,0:00000000000000000000000000000000,log-000100000-hostA,0"},
		{"tombstone as predecessor", NewVersion(5, "h", 7, Deleted), NewVersion(5, "h", 7, "").String()},
	} {
		if got := tc.got.String(); got != tc.want {
			t.Errorf("%s:\n got %s\nwant %s", tc.name, got, tc.want)
		}
		back, err := value.ParseVersion(tc.got.String())
		if err != nil || back != tc.got {
			t.Errorf("%s: the result is parsed as %+v, %v", tc.name, back, err)
		}
	}
	if NewVersion(2, "hostA", 8192, v1) == NewVersion(2, "hostA", 8192, "") {
		t.Error("different histories have equal versions")
	}
	v, _ := value.ParseVersion(v2)
	p, ok := v.Predecessor()
	if !ok || p.Seq != 1 || p.Pos != 4096 || p.Head()+":" != v1 {
		t.Errorf("predecessor %+v, %v; want log 1 at 4096", p, ok)
	}
	if _, ok := p.Predecessor(); ok {
		t.Error("the first version has a predecessor")
	}
}

func TestParseVersionBad(t *testing.T) {
	d := strings.Repeat("a", 32)
	for _, s := range []string{
		"", ":", d, d + ",log-000000001-h,0", // without a colon
		d[1:] + ",log-000000001-h,0:", strings.ToUpper(d) + ",log-000000001-h,0:",
		d + ",log-1-h,0:", d + ",log-0000000001-h,0:", d + ",log-000000001-,0:", d + ",log-000000001,0:",
		d + ",log-000000001--h,0:", d + ",log-000000001-h.x,0:", d + ",log-00000000x-h,0:", d + ",log-+00000001-h,0:",
		d + ",log-000000001-h,-1:", d + ",log-000000001-h,01:", d + ",log-000000001-h,:", d + ",log-000000001-h, 1:",
		d + ",log-000000001-h,9223372036854775808:", d + ",log-2147483648-h,0:",
		d + ",log-000000002-h,0:x", d + ",log-000000002-h,0:" + d + ",log-000000001-h,0:", d + ",log-000000001-h,0,1:",
		Deleted,
	} {
		if v, err := value.ParseVersion(s); err == nil {
			t.Errorf("value.ParseVersion(%q) = %+v", s, v)
		} else if !errors.Is(err, errValue) && !errors.Is(err, errName) {
			t.Errorf("value.ParseVersion(%q): untyped error %v", s, err)
		}
	}
}

func TestReplay(t *testing.T) {
	for _, tc := range []struct {
		s    string
		want Replay
	}{
		{"log-000000001-hostA,0,0", Replay{Seq: 1, Origin: "hostA", Min: 0, Len: 0}},
		{"log-000000012-a-b,4096,77", Replay{Seq: 12, Origin: "a-b", Min: 4096, Len: 77}},
		{"log-1234567890-x,1,2", Replay{Seq: 1234567890, Origin: "x", Min: 1, Len: 2}},
		{"log-000000001-h,9223372036854775807,0", Replay{Seq: 1, Origin: "h", Min: 1<<63 - 1, Len: 0}},
	} {
		got, err := value.ParseReplay(tc.s)
		if err != nil || got != tc.want || got.String() != tc.s {
			t.Errorf("value.ParseReplay(%q) = %+v (%s), %v", tc.s, got, got, err)
		}
	}
	for _, s := range []string{
		"", "log-000000001-h", "log-000000001-h,0", "log-000000001-h,0,0,0", "log-000000000-h,0,0", "log-1-h,0,0",
		"log-000000001-h,-1,0", "log-000000001-h,0,-1", "log-000000001-h,00,0", "log-000000001-h,9223372036854775807,1",
		"log-000000001-none,0,0", "log-000000001-h,0,0\n", " log-000000001-h,0,0", "xlog-000000001-h,0,0", Deleted, NoHost,
	} {
		if r, err := value.ParseReplay(s); err == nil {
			t.Errorf("value.ParseReplay(%q) = %+v", s, r)
		}
	}
	order := []Replay{{Seq: 1, Origin: "z", Min: 0, Len: 9}, {Seq: 1, Origin: "a", Min: 9, Len: 0}, {Seq: 2, Origin: "a", Min: 0, Len: 0}, {Seq: 10, Origin: "a", Min: 0, Len: 0}}
	for i, a := range order {
		for j, b := range order {
			want := 0
			if i < j {
				want = -1
			} else if i > j {
				want = 1
			}
			if got := CompareReplay(a, b); got != want {
				t.Errorf("CompareReplay(%v, %v) = %d, want %d", a, b, got, want)
			}
		}
	}
	if CompareReplay(Replay{Seq: 1, Origin: "a", Min: 5, Len: 0}, Replay{Seq: 1, Origin: "b", Min: 5, Len: 9}) != 0 {
		t.Error("CompareReplay depends on the origin or the length")
	}
}

func TestSmallValues(t *testing.T) {
	for _, tc := range []struct {
		name string
		bad  bool
		got  func() (string, error)
		want string
	}{
		{"features", false, func() (string, error) { v, err := value.ParseFeatures("4,5,0x031f0000"); return v.String(), err }, "4,5,0x031f0000"},
		{"old features", false, func() (string, error) { v, err := value.ParseFeatures("3"); return v.String(), err }, "3,0,0x00000000"},
		{"bad features", true, func() (string, error) { _, err := value.ParseFeatures("4,5,6,7"); return "", err }, ""},
		{"bad mask", true, func() (string, error) { _, err := value.ParseFeatures("4,5,31"); return "", err }, ""},
		{"mask", false, func() (string, error) { v, err := value.ParseMask("0x00100000"); return value.FormatMask(v), err }, "0x00100000"},
		{"wide mask", true, func() (string, error) { _, err := value.ParseMask("0x100000000"); return "", err }, ""},
		{"replay code", false, func() (string, error) { v, err := value.ParseReplayCode("-85,10003,0x0a"); return v.String(), err }, "-85,10003,0x0a"},
		{"replay code of 2", false, func() (string, error) { v, err := value.ParseReplayCode("-85,10003"); return v.String(), err }, "-85,10003"},
		{"replay code of 1", false, func() (string, error) { v, err := value.ParseReplayCode("1"); return v.String(), err }, "1"},
		{"replay code of 4", true, func() (string, error) { _, err := value.ParseReplayCode("1,2,0x00,4"); return "", err }, ""},
		{"replay code byte", true, func() (string, error) { _, err := value.ParseReplayCode("1,2,0x100"); return "", err }, ""},
		{"message OK", false, func() (string, error) { v, err := value.ParseMessage("OK"); return v.String(), err }, "OK"},
		{"message", false, func() (string, error) {
			v, err := value.ParseMessage("1795417112.305895585 1795417112.305895586 log missing, waiting")
			return v.String(), err
		}, "1795417112.305895585 1795417112.305895586 log missing, waiting"},
		{"message without text", true, func() (string, error) { _, err := value.ParseMessage("1.000000000 1.000000000 "); return "", err }, ""},
		{"message without stamps", true, func() (string, error) { _, err := value.ParseMessage("all is bad"); return "", err }, ""},
		{"verify", false, func() (string, error) { v, err := value.ParseVerifyStatus("15789,595"); return v.String(), err }, "15789,595"},
		{"bad verify", true, func() (string, error) { _, err := value.ParseVerifyStatus("15789"); return "", err }, ""},
		{"address", false, func() (string, error) { return ParseAddr("10.0.0.1", 7777) }, "10.0.0.1:7777"},
		{"address, port", false, func() (string, error) { return ParseAddr("127.0.0.3:9000", 7777) }, "127.0.0.3:9000"},
		{"IPv6", false, func() (string, error) { return ParseAddr("fd00::1", 7777) }, "[fd00::1]:7777"},
		{"IPv6, port", false, func() (string, error) { return ParseAddr("[fd00::1]:1", 7777) }, "[fd00::1]:1"},
		{"link-local", false, func() (string, error) { return ParseAddr("fe80::1%eth0", 7777) }, "[fe80::1%eth0]:7777"},
		{"link-local without an interface", true, func() (string, error) { return ParseAddr("fe80::1", 7777) }, ""},
		{"host name", true, func() (string, error) { return ParseAddr("example.org", 7777) }, ""},
		{"port 0", true, func() (string, error) { return ParseAddr("10.0.0.1:0", 7777) }, ""},
		{"port 70000", true, func() (string, error) { return ParseAddr("10.0.0.1:70000", 7777) }, ""},
	} {
		got, err := tc.got()
		if tc.bad != (err != nil) || (!tc.bad && got != tc.want) {
			t.Errorf("%s: %q, %v; want %q, error %v", tc.name, got, err, tc.want, tc.bad)
		}
		if err != nil && !errors.Is(err, errValue) {
			t.Errorf("%s: error %v, want ErrValue", tc.name, err)
		}
	}
	for v, want := range map[string]int64{"": 0, "1": 1, "000000002": 2, "100001 -- set by hand": 100001, "x1": 0, "-5": -5, "99999999999999999999": 0, "-": 0} {
		if got := value.LeadingInt(v); got != want {
			t.Errorf("value.LeadingInt(%q) = %d, want %d", v, got, want)
		}
	}
	if value.Switch("") || value.Switch("0") || !value.Switch("1") || !value.Switch("2x") || value.Switch("on") {
		t.Error("Switch must be true exactly for values that begin with a number other than 0")
	}
}

func TestCheckValue(t *testing.T) {
	r := Resource("r")
	good := map[string]string{
		schema.Primary.Of(r).Path: NoHost, schema.Version.Of(r, 2, "a-b").Path: NewVersion(2, "c", 0, "").String(), schema.Device.Of(r, "h").Path: NoHost,
		schema.TodoDir.Of(r, "h").Path + "/emergency-limit": "100", schema.UUID.Path: AnyUUID, "defaults/enabled-log-compressions": "0x03000000",
		"whatever": "anything / at all", schema.Replay.Of(r, "h").Path: Deleted,
	}
	for path, v := range good {
		if err := CheckValue(path, v); err != nil {
			t.Errorf("CheckValue(%q, %q): %v", path, v, err)
		}
	}
	bad := map[string]string{
		schema.Primary.Of(r).Path: "none", schema.Version.Of(r, 3, "a").Path: NewVersion(2, "c", 0, "").String(), schema.Device.Of(r, "h").Path: "/dev/x", schema.Size.Of(r).Path: "64M",
		schema.TodoDir.Of(r, "h").Path + "/emergency-limit": "101", schema.TodoDir.Of(r, "h").Path + "/attach": "on", schema.UUID.Path: "x", schema.StatusDir.Of(r, "h").Path + "/is-primary": "yes",
		schema.HostDefaultsDir.Of("h").Path + "/sync-limit": "many", schema.Time.Of("h").Path: "now", schema.Address.Of("h").Path: "host", schema.Replay.Of(r, "h").Path: "log-1-h,0,0", schema.SyncFrom.Of(r, "h").Path: "a.b", r.Dir() + "/../x": "1",
	}
	for path, v := range bad {
		if err := CheckValue(path, v); err == nil {
			t.Errorf("CheckValue(%q, %q) returned no error", path, v)
		}
	}
}

func FuzzParseReplay(f *testing.F) {
	for _, s := range []string{"log-000000001-hostA,0,0", "log-000000002-a-b,11139980,4096", "", "log-,,", "log-000000001-h,9223372036854775807,1"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		r, err := value.ParseReplay(s)
		if err != nil {
			return
		}
		if r.String() != s {
			t.Fatalf("%q parsed to %+v prints as %q", s, r, r)
		}
		if r.Seq < 1 || r.Min < 0 || r.Len < 0 || r.End() < r.Min || ValidName(r.Origin) != nil {
			t.Fatalf("%q parsed to %+v", s, r)
		}
	})
}

func FuzzParseVersion(f *testing.F) {
	v := NewVersion(2, "hostA", 8192, NewVersion(1, "hostA", 4096, "").String()).String()
	for _, s := range []string{v, NewVersion(1, "a-b", 0, "").String(), ":", v + ":", v[1:]} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		v, err := value.ParseVersion(s)
		if err != nil {
			return
		}
		if v.String() != s {
			t.Fatalf("%q parsed to %+v prints as %q", s, v, v)
		}
		if _, ok := v.Predecessor(); ok != (v.Prev != "") {
			t.Fatalf("%q: predecessor of %q: %v", s, v.Prev, ok)
		}
		// The link of the next version can be parsed as well.
		next := NewVersion(v.Seq+1, v.Origin, 0, s)
		if v.Seq < 1<<31-2 {
			if back, err := value.ParseVersion(next.String()); err != nil || back != next {
				t.Fatalf("successor %q: %+v, %v", next, back, err)
			}
		}
	})
}

func TestFaked(t *testing.T) {
	for v, want := range map[string]Faked{"": {All: false, Grown: -1}, Deleted: {All: false, Grown: -1}, "1": {All: true, Grown: -1}, "grown,50": {All: false, Grown: 50}, "1,grown,50": {All: true, Grown: 50}, "grown,x": {All: true, Grown: -1}, "grown,-5": {All: true, Grown: -1}} {
		got := value.ParseFaked(v)
		if got != want {
			t.Errorf("%q: %+v, want %+v", v, got, want)
		}
		if again := value.ParseFaked(got.String()); want != (Faked{All: false, Grown: -1}) && again != want {
			t.Errorf("%q: %q is %+v, want %+v", v, got, again, want)
		}
	}
}
