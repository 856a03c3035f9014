package realnode

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// TestBuildOnce: the files of a failed build are not used, and only one of several concurrent callers builds.
func TestBuildOnce(t *testing.T) {
	dir, failure := filepath.Join(t.TempDir(), "cache", "programs"), errors.New("no compiler")
	if err := buildOnce(dir, func(to string) error { return errors.Join(os.Mkdir(to+"/half", 0o700), failure) }); !errors.Is(err, failure) {
		t.Fatalf("a failed build returns %v", err)
	}
	var wg sync.WaitGroup
	builds := make(chan string, 8)
	for range cap(builds) {
		wg.Go(func() {
			if err := buildOnce(dir, func(to string) error { builds <- to; return os.Mkdir(to+"/whole", 0o700) }); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if files, _ := os.ReadDir(dir); len(builds) != 1 || len(files) != 1 || files[0].Name() != "whole" {
		t.Errorf("%d builds have left %v, want one build and its file", len(builds), files)
	}
}
