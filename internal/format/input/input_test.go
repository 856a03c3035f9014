package input

import (
	"testing"
	"time"
)

func TestText(t *testing.T) {
	for name, in := range map[string]string{
		"clean": "a = 1\nb = ä\n", "crlf": "a = 1\r\nb = ä\r\n", "old Mac": "a = 1\rb = ä\r", "byte order mark": "\ufeffa = 1\nb = ä\n",
		"UTF-16, little end first": "\xff\xfea\x00 \x00=\x00 \x001\x00\r\x00\n\x00b\x00 \x00=\x00 \x00\xe4\x00\n\x00",
		"UTF-16, big end first":    "\xfe\xff\x00a\x00 \x00=\x00 \x001\x00\n\x00b\x00 \x00=\x00 \x00\xe4\x00\n",
	} {
		if got, err := Text([]byte(in)); err != nil || got != "a = 1\nb = ä\n" {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
	if got, err := Text([]byte("# Gr\xf6\xdfe\n")); err != nil || got != "# Gr\xf6\xdfe\n" {
		t.Errorf("Latin-1 in a comment: %q, %v", got, err)
	}
	if got, err := Text([]byte("a\x00 \x00=\x00")); err == nil {
		t.Errorf("UTF-16 without a byte order mark gives %q, want an error", got)
	}
}

func TestUnquote(t *testing.T) {
	for in, want := range map[string]string{`"a b"`: "a b", `'a'`: "a", `“a”`: "a", `a`: "a", `"`: `"`, `"a'`: `"a'`, ``: ``, `""`: ``} {
		if got := Unquote(in); got != want {
			t.Errorf("Unquote(%s) = %s, want %s", in, got, want)
		}
	}
}

func TestSize(t *testing.T) {
	const refused = -1
	for in, want := range map[string]struct{ binary, both int64 }{
		"0": {0, 0}, "512": {512, 512}, "4K": {4096, 4096}, "64M": {64 << 20, 64 << 20}, "32G": {32 << 30, 32 << 30}, "1T": {1 << 40, 1 << 40}, "2P": {2 << 50, 2 << 50},
		"64MB": {64 << 20, 64 << 20}, "64 MiB": {64 << 20, 64 << 20}, " 64 M ": {64 << 20, 64 << 20}, "64\u00a0M": {64 << 20, 64 << 20}, "100B": {100, 100},
		"1.5G": {3 << 29, 3 << 29}, "1.3K": {1331, 1331}, "4611686018427387904": {MaxSize, MaxSize},
		"64m": {refused, 64e6}, "1k": {refused, 1000}, "64mb": {refused, refused}, "4kB": {refused, refused},
		"": {refused, refused}, "K": {refused, refused}, "-1": {refused, refused}, "+1": {refused, refused}, "1e3": {refused, refused}, "1,5G": {refused, refused},
		"9999999999T": {refused, refused}, "4611686018427387905": {refused, refused}, "64MM": {refused, refused}, "0x10": {refused, refused},
	} {
		for units, want := range map[Units]int64{Binary: want.binary, BinaryAndDecimal: want.both} {
			got, err := Size(in, units)
			if (want == refused && err == nil) || (want != refused && (err != nil || got != want)) {
				t.Errorf("Size(%q, %d) = %d, %v, want %d (%d = refused)", in, units, got, err, want, refused)
			}
		}
	}
}

func TestSpan(t *testing.T) {
	for in, want := range map[string]time.Duration{
		"5s": 5 * time.Second, "1m30s": 90 * time.Second, "1.5h": 90 * time.Minute, "0": 0, "500ms": 500 * time.Millisecond,
		" 5 s ": 5 * time.Second, "5 sec": 5 * time.Second, "2 min 30 s": 150 * time.Second, "5S": 5 * time.Second, "1 Hour": time.Hour,
	} {
		if got, err := Span(in); err != nil || got != want {
			t.Errorf("Span(%q) = %s, %v, want %s", in, got, err, want)
		}
	}
	for _, in := range []string{"", "5", "s", "5 parsecs", "5s!", "1,5s", "1h30", "NaN", "inf", "99999w", "1d-1h"} {
		if got, err := Span(in); err == nil {
			t.Errorf("Span(%q) = %s, want an error", in, got)
		}
	}
}

// A formatted value is parsed as the same value.
func TestFormat(t *testing.T) {
	for n, want := range map[int64]string{0: "0", 4096: "4K", 4097: "4097", 64 << 20: "64M", 3 << 29: "1536M", MaxSize: "4096P"} {
		got := FormatSize(n)
		if back, err := Size(got, Binary); got != want || err != nil || back != n {
			t.Errorf("FormatSize(%d) = %s, want %s; read as %d, %v", n, got, want, back, err)
		}
	}
	for d, want := range map[time.Duration]string{0: "0s", time.Minute: "1m", time.Hour: "1h", 90 * time.Minute: "1h30m", 90 * time.Second: "1m30s", 200 * time.Millisecond: "200ms", 10 * time.Second: "10s"} {
		got := FormatDuration(d)
		if back, err := Span(got); got != want || err != nil || back != d {
			t.Errorf("FormatDuration(%d) = %s, want %s; read as %s, %v", d, got, want, back, err)
		}
	}
}
