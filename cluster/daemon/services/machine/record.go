package machine

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// record is the path of a JSON file in the directory of this boot. It tells the next marsd what this one has done.
type record[T any] string

func (r record[T]) read() (value T, exists bool) {
	text, err := os.ReadFile(string(r))
	if err == nil {
		err = json.Unmarshal(text, &value)
	}
	return value, err == nil
}

func (r record[T]) write(value T) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	path := string(r)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(path+".new", text, 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

func (r record[T]) remove() error { return removeFile(string(r)) }

func removeFile(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
