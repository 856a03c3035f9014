package main

import (
	"bytes"
	"cmp"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"mars/cmd/marsadm/cli"
	"mars/internal/testkit/testutil"
)

func readPage(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// pages returns the paths of README and of all pages in docs below dir.
func pages(t *testing.T, dir string) []string {
	t.Helper()
	list := []string{filepath.Join(dir, "README.md")}
	err := filepath.WalkDir(filepath.Join(dir, "docs"), func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".md" {
			list = append(list, path)
		}
		return err
	})
	if err != nil || len(list) < 30 {
		t.Fatalf("%d pages (%v), want at least 30", len(list), err)
	}
	return list
}

func TestLinks(t *testing.T) { checkLinks(t, root) }

// TestInstalledLinks: the links and the absolute paths of the manual also work outside of the repository.
func TestInstalledLinks(t *testing.T) {
	dir := t.TempDir()
	install := exec.Command(testutil.Program(t, "make"), "-C", root, "install-doc", "DESTDIR="+dir, "PREFIX=/usr")
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	manual := filepath.Join(dir, "usr/share/doc/mars")
	checkLinks(t, manual)
	installed := regexp.MustCompile(`/usr/share/doc/mars[\w/.-]*\w`)
	for _, page := range pages(t, manual) {
		for _, path := range installed.FindAllString(readPage(t, page), -1) {
			if _, err := os.Stat(filepath.Join(dir, path)); err != nil {
				t.Errorf("%s names %s, which is not installed", page, path)
			}
		}
	}
}

// checkLinks checks the manual in dir: README leads to every page.
func checkLinks(t *testing.T, dir string) {
	reached := map[string]bool{}
	for queue := []string{filepath.Join(dir, "README.md")}; len(queue) > 0; queue = queue[1:] {
		if page := queue[0]; !reached[page] {
			reached[page] = true
			queue = append(queue, linkedPages(t, page)...)
		}
	}
	for _, page := range pages(t, dir) {
		if !reached[page] {
			t.Errorf("README does not lead to %s", page)
		}
	}
}

// linkedPages returns the pages to which a page links. It reports links to missing files and headings.
func linkedPages(t *testing.T, page string) (list []string) {
	headings := map[string][]string{}
	for _, m := range regexp.MustCompile(`\]\(([^)#:]*)(?:#([^)]*))?\)`).FindAllStringSubmatch(readPage(t, page), -1) {
		to := filepath.Join(filepath.Dir(page), cmp.Or(m[1], filepath.Base(page)))
		if _, err := os.Stat(to); err != nil {
			t.Errorf("%s has a broken link: %v", page, err)
			continue
		}
		if filepath.Ext(to) == ".md" {
			list = append(list, to)
		}
		if m[2] == "" {
			continue
		}
		if headings[to] == nil {
			headings[to] = anchors(readPage(t, to))
		}
		if !slices.Contains(headings[to], m[2]) {
			t.Errorf("%s links to %s#%s, which has no such heading", page, m[1], m[2])
		}
	}
	return list
}

// anchors returns the names by which links refer to the headings of a page.
func anchors(text string) (names []string) {
	punctuation := regexp.MustCompile(`[^\w -]`)
	for _, m := range regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(text, -1) {
		names = append(names, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return names
}

// The prose of the manual wraps at 120 columns. Tables, examples and comments may be wider.
func TestProseWraps(t *testing.T) {
	notProse := regexp.MustCompile("(?ms)^ *```.*?^ *```$|^<!--.*?-->$|^( *\\||    )[^\n]*|^`[^`]*`.?$")
	for _, page := range append(pages(t, root), filepath.Join(root, "CHANGELOG.md"), filepath.Join(root, "CONTRIBUTING.md")) {
		for line := range strings.SplitSeq(notProse.ReplaceAllString(readPage(t, page), ""), "\n") {
			if utf8.RuneCountInString(line) > 120 {
				t.Errorf("%s has a long line: %s", page, line)
			}
		}
	}
}

// TestCommandsPage: the page has each command and option that the help lists.
func TestCommandsPage(t *testing.T) {
	var help bytes.Buffer
	if code := cli.Run(t.Context(), []string{"help", "--verbose"}, &help, &help, cli.Env{}); code != 0 {
		t.Fatalf("exit code %d: %s", code, &help)
	}
	names := regexp.MustCompile(`(?m)^ {2,6}([\w-]+)`).FindAllStringSubmatch(help.String(), -1)
	if len(names) < 173 {
		t.Fatalf("the help lists %d names, want at least 173", len(names))
	}
	page := readPage(t, filepath.Join(root, "docs/reference/COMMANDS.md"))
	for _, m := range names {
		if !strings.Contains(page, "\n### marsadm "+m[1]+"\n") && !strings.Contains(page, " `"+m[1]) {
			t.Errorf("COMMANDS lacks %s", m[1])
		}
	}
}
