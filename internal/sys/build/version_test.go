package build

import (
	"os"
	"strings"
	"testing"
)

func TestVersion(t *testing.T) {
	for _, c := range []struct{ described, commit, want string }{
		{"v1.2.0", "09745e72", "v1.2.0"},
		{"09745e72-dirty", "09745e72", release + "-09745e72-dirty"},
		{"", "09745e72", release + "-09745e72"},
		{"", "", release + "-dev"},
	} {
		if got := versionOf(c.described, c.commit); got != c.want {
			t.Errorf("versionOf(%q, %q) = %q, want %q", c.described, c.commit, got, c.want)
		}
	}
}

func TestChangelogBeginsWithRelease(t *testing.T) {
	text, err := os.ReadFile("../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	if _, newest, _ := strings.Cut(string(text), "\n## "); !strings.HasPrefix(newest, release+" ") {
		t.Errorf("the changelog begins with %.20q, want version %s", newest, release)
	}
}
