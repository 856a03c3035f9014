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

func TestParseCredentials(t *testing.T) {
	for _, file := range []string{
		"AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=a#b=\nAWS_ENDPOINT_URL=http://h:1",
		"\ufeff# S3\r\nexport AWS_ACCESS_KEY_ID=\"id\" # note\r\nexport AWS_SECRET_ACCESS_KEY='a#b='\r\nAWS_ENDPOINT_URL_S3=http://h:1\r\n",
		"[default]\naws_access_key_id = id\naws_secret_access_key = a#b=\nendpoint = http://h:1\noutput = json\n",
	} {
		if c, err := ParseCredentials([]byte(file)); err != nil || c != (Credentials{Endpoint: "http://h:1", ID: "id", Secret: "a#b="}) {
			t.Errorf("%q: %+v, %v", file, c, err)
		}
	}
	for _, file := range []string{"", "hunter2", "AWS_ACCESS_KEY_ID=hunter2", "[a]\nregion=x\n[b]\nregion=hunter2"} {
		if _, err := ParseCredentials([]byte(file)); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v", file, err)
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
			if err := s.Put(ctx, "r/c/o", nil, time.Time{}); err == nil || time.Since(began) != min(limit, patience) {
				t.Errorf("%v after %v", err, time.Since(began))
			}
			cancel()
		}
	})
}
