// Package treetext builds trees from the text files of tests.
package treetext

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"mars/internal/format/value"
)

// Tree is the part of symlinktree.Tree that Put needs.
type Tree interface {
	SetAt(path, value string, stamp value.Stamp) error
	Unlink(path string) error
}

// Place has the root of a tree, and a second directory for disks and secrets.
type Place struct {
	Root, Dir string
	puts      int
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Now is the fixed real time of the tests.
var Now = time.Date(2026, 11, 23, 12, 0, 0, 0, time.UTC)

// Expand replaces $ROOT, $DIR and $NOW[+-SECONDS] in a text.
func (p *Place) Expand(s string) string {
	s = strings.ReplaceAll(strings.ReplaceAll(s, "$ROOT", p.Root), "$DIR", p.Dir)
	for {
		i := strings.Index(s, "$NOW")
		if i < 0 {
			return s
		}
		j := i + 4
		for j < len(s) && strings.ContainsRune("+-.0123456789", rune(s[j])) {
			j++
		}
		s = s[:i] + At(s[i+4:j]).String() + s[j:]
	}
}

// At returns the stamp that is off seconds from now.
func At(off string) value.Stamp {
	var f float64
	if off != "" {
		var err error
		if f, err = strconv.ParseFloat(off, 64); err != nil {
			panic(err)
		}
	}
	return value.Stamp(Now.Add(time.Duration(f * float64(time.Second))).UnixNano())
}

// Put creates links, files and directories from a text, one a line:
//
//	PATH -> VALUE [@SECONDS]   a link, written that long before (-) or after now
//	PATH = SIZE [@SECONDS]     a sparse file; relative paths are below the root
//	PATH/                      a directory
//
// Without @SECONDS a stamp is half an hour old. A dash as VALUE removes the link.
func (p *Place) Put(t testing.TB, tree Tree, text string) {
	t.Helper()
	p.puts++ // so that later texts overwrite earlier ones
	for line := range strings.SplitSeq(text, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		stamp := At("-1800") + value.Stamp(p.puts)
		line, when, dated := strings.CutLast(line, " @")
		if dated {
			stamp = At(when)
		}
		line = p.Expand(line)
		switch path, target, isLink := strings.Cut(line, " -> "); {
		case isLink && target == "-":
			must(t, tree.Unlink(path))
		case isLink:
			must(t, tree.SetAt(path, target, stamp))
		case strings.HasSuffix(line, "/"):
			must(t, os.MkdirAll(p.Abs(line), 0o700))
		default:
			path, size, ok := strings.Cut(line, " = ")
			n, err := strconv.ParseInt(size, 10, 64)
			if !ok || err != nil {
				t.Fatalf("bad line %q", line)
			}
			must(t, os.MkdirAll(filepath.Dir(p.Abs(path)), 0o700))
			must(t, os.WriteFile(p.Abs(path), nil, 0o600))
			must(t, os.Truncate(p.Abs(path), n))
			must(t, os.Chtimes(p.Abs(path), stamp.Time(), stamp.Time()))
		}
	}
}

// Abs makes a path below the root absolute.
func (p *Place) Abs(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(p.Root, path)
}

// Part is a section of a file. Head follows "== " in its first line.
type Part struct{ Head, Body string }

// ReadParts returns the text before the first part of a file, and the parts.
func ReadParts(t testing.TB, file string) (comment string, parts []Part) {
	t.Helper()
	data, err := os.ReadFile(file)
	must(t, err)
	chunks := strings.Split("\n"+strings.TrimSuffix(string(data), "\n"), "\n== ")
	for _, c := range chunks[1:] {
		head, body, _ := strings.Cut(c, "\n")
		parts = append(parts, Part{head, strings.Trim(body, "\n")})
	}
	return strings.TrimSpace(chunks[0]), parts
}
