package cli

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/internal/format/conf"
	"mars/internal/format/redact"
	"mars/internal/format/schema"
)

func constant(text string, err error) func(context.Context) (string, error) {
	return func(context.Context) (string, error) { return text, err }
}

func TestFailingAndHangingPartsCostOnlyThemselves(t *testing.T) {
	release := make(chan struct{})
	defer close(release)
	hangs := bundlePart{Name: "hangs", Collect: func(context.Context) (string, error) {
		<-release
		return "late", nil
	}}
	files := collectBundle(t.Context(), []bundlePart{hangs}, time.Millisecond)
	files = append(files, collectBundle(t.Context(), []bundlePart{
		{Name: "fails", Collect: constant("half", errors.New("no answer from https://example.org/hook"))},
		{Name: "works", Collect: constant("whole", nil)},
	}, time.Hour)...)
	if files[0].Content+files[1].Content != "" || files[2].Content != "whole" {
		t.Errorf("%+v", files)
	}
	readme := collectedBundle{Files: files}.readme().Content
	if strings.Count(readme, "MISSING") != 2 || strings.Contains(readme, "hook") {
		t.Error(readme)
	}
}

func TestWriteReplacesNothing(t *testing.T) {
	dir := t.TempDir()
	path, link := filepath.Join(dir, "bundle"), filepath.Join(dir, "link")
	if err := errors.Join(collectedBundle{}.Write(path), os.Symlink("elsewhere", link)); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 {
		t.Errorf("%v, %v", info, err)
	}
	for _, taken := range []string{path, link} {
		if err := (collectedBundle{}).Write(taken); !errors.Is(err, os.ErrExist) {
			t.Errorf("%s: %v", taken, err)
		}
	}
	if entries, _ := os.ReadDir(dir); len(entries) != 2 {
		t.Errorf("the directory has %v", entries)
	}
}

func TestJSONStaysValid(t *testing.T) {
	document, _ := json.Marshal(map[string]any{
		"url": `see "https://example.org/a?b=1&c=HIDDEN"`, "cut": "failed: “HIDDEN", "kept": `a "quote" \`,
		"output": redact.QuoteOutput(`"HIDDEN"`),
	})
	cleaned := clean("status.json", string(document))
	var got map[string]string
	if err := json.Unmarshal([]byte(cleaned), &got); err != nil || strings.Contains(cleaned, "HIDDEN") || got["kept"] != `a "quote" \` {
		t.Errorf("%v: %s", err, cleaned)
	}
}

func TestShowsValue(t *testing.T) {
	for path, want := range map[string]bool{
		"uuid": true, "actual-b/buildtag": true, "resource-r/actual-b/service": true, "resource-r/userspace/last-primary": true,
		"resource-r/local-a/retention": true,

		"local-a/redeem": false, "local-a/invitation-b": false, "local-a/job-r.1": false, "local-a/notify-tested-1": false,
		"userspace/x": false, "resource-r/userspace/x": false, "defaults/x": false, "resource-r/defaults-a/x": false,
		"unknown": false, "actual-b/of-a-later-release": false, "local-a/unknown": false,
	} {
		if bundleShowsValue(path) != want {
			t.Errorf("ShowsValue(%s) is not %v", path, want)
		}
	}
	for _, row := range schema.Rows() {
		if row.Writer.Commands == "set-link" || row.Writer.Commands == "set-link --force" {
			if !row.IsDir() && !slices.Contains(freeLinks, row) {
				t.Errorf("freeLinks lacks %s", row.Pattern)
			}
		}
	}
}

func TestSettings(t *testing.T) {
	path := filepath.Join(t.TempDir(), "marsd.conf")
	text := "# notify = https://HIDDEN\ncron = 5m # HIDDEN\nHIDDEN\nHIDDEN=\nnotfy = https://HIDDEN\nsecret = /HIDDEN\nnbd-tls-key = " + path +
		"\nnotify = mailto:root https://HIDDEN\nnotify = HIDDEN\nnotify-heartbeat = https://HIDDEN\nhttp = \"HIDDEN\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := bundleSettings(path)
	shown := regexp.MustCompile(`(?s)cron = 5m\n# line 3 .*nbd-tls-key = /.*notify = mailto:root url:.*notify-heartbeat = heartbeat:`)
	if err != nil || strings.Contains(strings.ToUpper(got), "HIDDEN") || !shown.MatchString(got) {
		t.Errorf("%v:\n%s", err, got)
	}
}

func TestAllSettingsAreKnown(t *testing.T) {
	example, err := os.ReadFile("../../../packaging/marsd.conf")
	settings := regexp.MustCompile(`(?m)^#([a-z-]+) =`).FindAllStringSubmatch(string(example), -1)
	if len(settings) < len(plainSettings) {
		t.Fatalf("the example has %d settings: %v", len(settings), err)
	}
	for _, s := range settings {
		if _, known := shownValue(conf.Line{Name: s[1]}); !known {
			t.Errorf("add %s to plainSettings if it cannot have a secret, and else to shownValue", s[1])
		}
	}
}
