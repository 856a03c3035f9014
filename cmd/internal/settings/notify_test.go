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
		"https://h/hidden", "notfy = https://h/hidden", "notify-heartbeat = https://h/hidden https://h/hidden"} {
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
