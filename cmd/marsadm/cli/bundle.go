package cli

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"mars/internal/format/input"
	"mars/internal/format/redact"
	"mars/internal/sys/wait"
)

// The code in bundle*.go writes the support bundle: an archive with the state of a node, which its administrator can
// give to a stranger.
//
// # Guarantees
//
//   - It reads no key, no credentials, no disk and no log. Of the settings and of the tree it takes only the values that
//     are known to be harmless. Each part then passes redact.Public.
//   - A part that fails or hangs costs only itself, and the bundle names it.
//   - It replaces no file, and only the owner can read the new one.

// bundlePart is one file of a bundle.
type bundlePart struct {
	Name  string // the content is JSON if the name ends with .json or .jsonl
	About string
	// Collect returns the content. It runs beside that of the other parts, and is abandoned if it hangs.
	Collect func(context.Context) (string, error)
}

// bundleFile is a part that was collected.
type bundleFile struct {
	bundlePart
	Content string
	Err     error // why the content is missing
}

// collectBundle collects all parts within a time limit, and removes the secrets from them.
func collectBundle(ctx context.Context, parts []bundlePart, limit time.Duration) []bundleFile {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	files := make([]bundleFile, len(parts))
	var collecting sync.WaitGroup
	for i, part := range parts {
		collecting.Go(func() { files[i] = collect(ctx, part, limit) })
	}
	collecting.Wait()
	return files
}

func collect(ctx context.Context, part bundlePart, limit time.Duration) bundleFile {
	var content string
	var err error
	if !new(wait.CallTimeout).DoContext(ctx, limit, func() { content, err = part.Collect(ctx) }) {
		return bundleFile{bundlePart: part, Err: fmt.Errorf("it has not arrived within %s", input.FormatSpan(limit))}
	}
	if err != nil {
		return bundleFile{bundlePart: part, Err: errors.New(redact.Public(err.Error()))}
	}
	return bundleFile{bundlePart: part, Content: clean(part.Name, content)}
}

// collectedBundle is the content of the archive.
type collectedBundle struct {
	Node  string
	Time  time.Time
	Files []bundleFile
}

// Write creates the archive, as a tar file with gzip. It leaves no file after an error.
func (b collectedBundle) Write(path string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(b.pack(file), file.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// pack puts all files into one directory, so that the bundles of several nodes can be unpacked side by side.
func (b collectedBundle) pack(w io.Writer) error {
	dir := "mars-" + b.Node + "-" + b.Time.UTC().Format("20060102-150405") + "/"
	compressed := gzip.NewWriter(w)
	archive := tar.NewWriter(compressed)
	for _, f := range append([]bundleFile{b.readme()}, b.Files...) {
		if f.Err != nil {
			continue
		}
		header := &tar.Header{Name: dir + f.Name, Mode: 0o600, Size: int64(len(f.Content)), ModTime: b.Time.Truncate(time.Second)}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := io.WriteString(archive, f.Content); err != nil {
			return err
		}
	}
	if err := archive.Close(); err != nil {
		return err
	}
	return compressed.Close()
}

func (b collectedBundle) readme() bundleFile {
	var text strings.Builder
	fmt.Fprintf(&text, "Support bundle of the MARS node %s, made at %s. Format 1.\n", b.Node, b.Time.Format(time.RFC3339))
	fmt.Fprintf(&text, "%s stands for a secret, for the output of a program, or for a value that could be one.\n\n", redact.Mark)
	for _, f := range b.Files {
		fmt.Fprintf(&text, "%-13s %s\n", f.Name, f.About)
		if f.Err != nil {
			fmt.Fprintf(&text, "%-13s MISSING: %v\n", "", f.Err)
		}
	}
	return bundleFile{bundlePart: bundlePart{Name: "README.txt"}, Content: text.String()}
}
