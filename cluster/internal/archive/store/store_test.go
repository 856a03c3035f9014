package store

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/testkit/crashfs"
)

func TestParseTarget(t *testing.T) {
	for typed, want := range map[string]string{
		"/backup/": "/backup", "file:///my backup": "/my backup", "S3://b//p/": "s3://b/p", "s3://b": "s3://b",
		"": "", "s3://": "", "s3://id:hunter2@b": "", "https://host/b": "", "s3:/b": "", "host:/dir": "", "/a\nb": "", "/" + strings.Repeat("x", 300): "",
	} {
		if got, err := ParseTarget(typed); got != want || (err == nil) != (want != "") || err != nil && strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %q, %v; want %q", typed, got, err, want)
		}
	}
}

// A mount that hangs delays neither the end of marsd nor the report of the problem.
func TestHangingDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, mended := crashfs.New(1), make(chan struct{})
		defer close(mended)
		s, _ := Open("/a/b", Credentials{}, fsys, time.Now)
		if err := s.Put(t.Context(), "r/c/o", nil, time.Time{}); !errors.Is(err, ErrNoArchive) || s.Create(t.Context()) != nil {
			t.Fatalf("without the marker: %v", err)
		}
		fsys.Inject(crashfs.Fault{Ops: crashfs.OpOpen, Delay: func(crashfs.Op) { <-mended }})
		for _, limit := range []time.Duration{time.Second, time.Hour} {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			began := time.Now()
			if err := s.Put(ctx, "r/c/"+limit.String(), nil, time.Time{}); err == nil || time.Since(began) != min(limit, patience) {
				t.Errorf("%v after %v", err, time.Since(began))
			}
			cancel()
		}
	})
}
