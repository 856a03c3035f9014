package blocksums

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// maxReplaced is the length in bytes from which the file of replaced blocks is renamed, and a new one begins. It is
// enough for 3,000 blocks.
const maxReplaced = 16 << 20

// replacedBlock is a line of the file of replaced blocks.
type replacedBlock struct {
	Version int       `json:"version"`
	Time    time.Time `json:"time"`
	Address int64     `json:"address"`
	Data    []byte    `json:"data"`
}

// KeepReplaced durably saves the content of a block that is about to be healed. It may have been a deliberate edit.
func (t *Table) KeepReplaced(content []byte, off int64) error {
	line, err := json.Marshal(replacedBlock{Version: formatVersion, Time: time.Now().UTC(), Address: off, Data: content})
	if err != nil {
		return err
	}
	t.replaced.Lock()
	defer t.replaced.Unlock()
	fsys, path := t.cfg.FS, t.cfg.ReplacedPath
	if info, err := fsys.Lstat(path); err == nil && info.Size() >= maxReplaced {
		if err := fsys.Rename(path, path+".1"); err != nil {
			return err
		}
	}
	file, err := fsys.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	end, err := file.Size()
	if err == nil {
		_, err = file.WriteAt(fmt.Appendf(nil, "\n%s", line), end) // the newline ends a line that a power cut has torn
	}
	return errors.Join(err, file.Datasync(), file.Close(), fsys.SyncDir(filepath.Dir(path)))
}
