package settings

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func readNotifyFile(t *testing.T, text string) (*Settings, error) {
	dir := t.TempDir()
	path := filepath.Join(dir, "marsd.conf")
	for _, err := range []error{os.WriteFile(path, []byte(text), 0o600), os.Chmod(dir, 0o755)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	return Read([]string{"--config", path})
}

func TestWrongLinesHideURLs(t *testing.T) {
	for _, line := range []string{"notify = htps://h/hidden", `notify = "https://h/hidden`, "notify https://h/hidden",
		"https://h/hidden", "notfy = https://h/hidden", "notify-heartbeat = https://h/hidden https://h/hidden",
		"heartbeat = https://h/hidden", "notify-delay = https://h/hidden", "heartbeat = example.h/hidden", "example.h/hidden",
		"example.h/hidden?a=1", "notify example.h/hidden", "notify-proxy = http://user:h/hidden@proxy",
		"http://h/hidden", "nbd-dir = http://h/hidden", "nbd-tcp = http://h/hidden"} {
		if _, err := readNotifyFile(t, line); err == nil || strings.Contains(err.Error(), "h/hidden") {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestURLsAreNotShown(t *testing.T) {
	s, err := readNotifyFile(t, "notify = mailto:root\nnotify = https://h/hidden?a=1,2 /bin/true\nnotify-heartbeat = https://h/hidden")
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(s.Node.Notify); got != "[mailto:root https://h/hidden?a=1,2 /bin/true]" {
		t.Error(got)
	}
	var printed strings.Builder
	s.Print(&printed)
	if text := printed.String(); strings.Contains(text, "hidden") || !strings.Contains(text, `notify = "mailto:root url:`) {
		t.Error(text)
	}
	if warnings := s.ExposedURLs(); warnings != nil {
		t.Errorf("a private file: %q", warnings)
	}
	if err := os.Chmod(s.File, 0o644); err != nil {
		t.Fatal(err)
	}
	if warnings := fmt.Sprint(s.ExposedURLs()); !strings.Contains(warnings, "chmod 600") || strings.Contains(warnings, "hidden") {
		t.Errorf("a public file: %s", warnings)
	}
}

func TestDestinationsAreReadAsTypedOrRefused(t *testing.T) {
	for line, want := range map[string]string{
		"notify = https://h/hook?channel=#ops mailto:ops@example.org": "%23",
		"notify = 'https://h/hook?channel=#ops'":                      "%23",
		"notify-heartbeat = https://h/ping#db":                        "%23",
		"notify-proxy = http://user:pass#word@proxy":                  "%23",
		"notify = https://h/hook; mailto:ops@example.org":             "semicolon",
		"notify = https://h/hook;mailto:ops@example.org":              "semicolon",

		"notify = https://h/hook?channel=%23ops;a mailto:root # ops": "[https://h/hook?channel=%23ops;a mailto:root]",
		"notify = # nowhere": "[]",
	} {
		s, err := readNotifyFile(t, line)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(s.Node.Notify)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
}

func TestArgumentOfProgramIsNamed(t *testing.T) {
	argument := filepath.Join(t.TempDir(), "page.conf")
	if err := os.WriteFile(argument, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := readNotifyFile(t, "notify = /bin/sh "+argument)
	if err != nil {
		t.Fatal(err)
	}
	if warnings := s.Warnings(); len(warnings) != 1 || !strings.Contains(warnings[0], argument) {
		t.Errorf("%q", warnings)
	}
}

func TestPasswordOfProxyIsNotShown(t *testing.T) {
	s, err := readNotifyFile(t, "notify-proxy = http://user:hidden@proxy:3128")
	if err != nil {
		t.Fatal(err)
	}
	var printed strings.Builder
	s.Print(&printed)
	if text := printed.String(); strings.Contains(text, "hidden") || !strings.Contains(text, "@proxy:3128") {
		t.Error(text)
	}
	if err := os.Chmod(s.File, 0o644); err != nil {
		t.Fatal(err)
	}
	if warnings := s.ExposedURLs(); len(warnings) != 1 {
		t.Errorf("a public file: %q", warnings)
	}
}
