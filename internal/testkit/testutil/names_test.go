package testutil

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode"
)

// The files and identifiers that the pages in docs/internals/design name exist, and so do the locks that comments name.
func TestNamesExist(t *testing.T) {
	noName := func(r rune) bool { return r != '_' && !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	quoted := regexp.MustCompile("`([\\w/.-]+)(\\(\\))?`")
	mutex := regexp.MustCompile(`(\w+)\s+(?:sync\.(?:RW)?Mutex|chanMutex|wait\.Mutex)\b`)
	lock := regexp.MustCompile(`[Gg]uarded by ([\w.]+)|([\w.]*[mM]u) is held`)
	files := map[string]bool{}
	words, mutexes := map[string]bool{}, map[string]bool{} // mutexes: DIRECTORY/NAME
	var pages []string
	locks := map[string][]string{} // file -> names
	err := filepath.WalkDir("../../..", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		files[d.Name()] = true
		if filepath.Base(filepath.Dir(path)) == "design" {
			pages = append(pages, path)
		}
		if filepath.Ext(path) != ".go" {
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(text)) {
			code, _, _ := strings.Cut(line, "//")
			for _, w := range strings.FieldsFunc(code, noName) {
				words[w] = true
			}
			if strings.Contains(code, "Mutex") {
				for _, m := range mutex.FindAllStringSubmatch(code, -1) {
					mutexes[filepath.Join(filepath.Dir(path), m[1])] = true
				}
			}
			if strings.Contains(line, "uarded by") || strings.Contains(line, " is held") {
				for _, m := range lock.FindAllStringSubmatch(line, -1) {
					locks[path] = append(locks[path], m[1]+m[2])
				}
			}
		}
		return nil
	})
	if err != nil || len(pages) == 0 {
		t.Fatalf("%d pages, %v", len(pages), err)
	}
	for path, names := range locks {
		for _, name := range names {
			field := name[strings.LastIndexByte(strings.TrimSuffix(name, "."), '.')+1:]
			if !mutexes[filepath.Join(filepath.Dir(path), strings.TrimSuffix(field, "."))] {
				t.Errorf("%s: a comment names the lock %s, which does not exist", path, name)
			}
		}
	}
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range quoted.FindAllStringSubmatch(string(text), -1) {
			name := m[1]
			if strings.HasSuffix(name, ".go") {
				if !files[filepath.Base(name)] {
					t.Errorf("%s names the file %s, which does not exist", page, name)
				}
				continue
			}
			if strings.ContainsAny(name, "/-") || strings.Contains(name, "XXX") {
				continue // a link, a command or a pattern
			}
			for _, w := range strings.FieldsFunc(name, noName) {
				if !words[w] {
					t.Errorf("%s names %s, which does not exist", page, name)
				}
			}
		}
	}
}
