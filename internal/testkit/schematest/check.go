// Package schematest lets tests compare every tree that they make with the schema. A path without a row is a mistake
// of the table or of the program.
package schematest

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"mars/internal/format/schema"
	"mars/internal/format/value"
)

// Check fails the test for each link, file and directory below root that has no row.
func Check(t testing.TB, root string) {
	t.Helper()
	list, err := unknown(root)
	if err != nil {
		t.Errorf("walk %s: %v", root, err)
	}
	for _, p := range list {
		t.Errorf("the schema has no row for %s", p)
	}
}

// unknown lists the paths below root that have no row. It skips the temporary names of writes under way, and the
// content of unknown directories.
func unknown(root string) (list []string, err error) {
	err = filepath.WalkDir(root, func(full string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // marsd changes the tree meanwhile
		}
		if err != nil || full == root || strings.HasPrefix(d.Name(), ".tmp.") {
			return err
		}
		rel, _ := filepath.Rel(root, full)
		if d.IsDir() && schema.EventsDir.Row.Matches(rel) { // its files are no part of the tree
			return fs.SkipDir
		}
		dir, _ := schema.FindDir(rel)
		if d.IsDir() && dir == nil {
			list = append(list, rel+"/")
			return fs.SkipDir
		}
		if d.IsDir() || schema.Find(rel).Row != nil {
			return nil
		}
		if text, _ := os.Readlink(full); dir == nil || text != value.Deleted { // a tombstone can be in the place of a directory
			list = append(list, rel)
		}
		return nil
	})
	return list, err
}
