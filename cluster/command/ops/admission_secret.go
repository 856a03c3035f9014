package ops

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"mars/cluster/command/control"
	"mars/cluster/model/refusal"
	"mars/transport"
)

// SecretSource returns the file of the cluster secret. inline is true if the environment has the secret itself.
func SecretSource(s *control.Session) (file string, inline bool) {
	file, text := transport.SecretFromEnv(s.Env.Getenv("MARS_SECRET"))
	switch {
	case s.Secret != "":
		return s.Secret, false
	case file != "":
		return file, false
	case text != "":
		return "", true
	}
	return control.DefaultSecret, false
}

// ensureSecret creates the cluster secret if there is none.
func ensureSecret(s *control.Session) error {
	file, inline := SecretSource(s)
	if inline {
		return checkSecret(s)
	}
	if err := transport.CheckOutside(s.Tree.Root(), file); err != nil {
		return refusal.New("keep it elsewhere: --secret=FILE", "the secret would be inside the tree: %v", err)
	}
	switch _, err := os.Lstat(file); {
	case err == nil:
		return checkSecret(s)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	case s.DryRun:
		s.Plan("would create secret '%s'", file)
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	if err := transport.WriteSecret(file, transport.NewSecret()); err != nil {
		return err
	}
	s.Inform("made the cluster secret %s: copy it to every node that is to join", file)
	return nil
}

// checkSecret returns an error unless this node has a usable secret.
func checkSecret(s *control.Session) error {
	file, inline := SecretSource(s)
	if inline {
		if _, err := transport.ParseSecret(s.Env.Getenv("MARS_SECRET")); err != nil {
			return refusal.New("", "MARS_SECRET: %v", err)
		}
		return nil
	}
	if err := transport.CheckOutside(s.Tree.Root(), file); err != nil {
		return refusal.New("keep it elsewhere: --secret=FILE", "the secret is inside the tree: %v", err)
	}
	_, err := transport.LoadSecret(file)
	if errors.Is(err, fs.ErrNotExist) {
		return refusal.NotFound.New("copy it from a node of the cluster (mode 0600), or give its content in MARS_SECRET",
			"there is no cluster secret %s", file)
	}
	if err != nil {
		return refusal.New("copy it again from a node of the cluster (mode 0600)", "%v", err)
	}
	return nil
}
