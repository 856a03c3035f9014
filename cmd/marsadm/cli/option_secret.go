package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"mars/cluster/model/refusal"
)

// Every user of a machine can read the arguments of a process. So the value of a secret option can be a reference:
// env:VARIABLE or file:PATH. A variable alone has no effect, so that a command fails if it has lost its environment, as
// under sudo. Otherwise setup would create a cluster instead of joining one.

// referenceHelp describes the references in the help of a command.
const referenceHelp = "a value of the form env:VARIABLE or file:PATH keeps the secret out of the process list."

// maxReferencedFile is the size of the largest file that a reference can name.
const maxReferencedFile = 1 << 20

// resolveSecrets replaces the references in the values of the command's secret options.
func (v *verb) resolveSecrets(values optionValues, getenv func(string) string) error {
	for _, o := range v.options {
		if !o.secret || !o.given(values) {
			continue
		}
		words := []string{values[o.name].(string)}
		if o.repeated == addsUp {
			words = strings.Split(words[0], ",")
		}
		for i, word := range words {
			secret, err := o.resolveSecret(word, getenv)
			if err != nil {
				return err
			}
			words[i] = secret
		}
		values[o.name] = strings.Join(words, ",")
	}
	return nil
}

// resolveSecret returns the text that a reference names, and any other word as it is. Its errors do not repeat the word,
// because the shell may have put the secret there, as in env:$MARS_TOKEN.
func (o *option) resolveSecret(word string, getenv func(string) string) (string, error) {
	if variable, isVariable := strings.CutPrefix(word, "env:"); isVariable {
		secret := strings.TrimSpace(getenv(variable))
		if secret == "" {
			return "", &refusal.UsageError{Reason: fmt.Sprintf("--%s names a variable that is empty or not set", o.name),
				Hint: "run the whole line in a shell of root, because sudo and ssh drop variables; or give file:PATH"}
		}
		return secret, nil
	}
	path, isFile := strings.CutPrefix(word, "file:")
	if !isFile {
		return word, nil
	}
	secret, err := readReferencedFile(path)
	if withPath, ok := errors.AsType[*fs.PathError](err); ok {
		err = withPath.Err
	}
	if err != nil {
		return "", refusal.Usage("read the file of --%s: %v", o.name, err)
	}
	return secret, nil
}

// readReferencedFile returns the text of a file, which can be a pipe, without the blanks around it.
func readReferencedFile(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, maxReferencedFile+1))
	text := strings.TrimSpace(string(content))
	switch {
	case err != nil:
		return "", err
	case len(content) > maxReferencedFile:
		return "", errors.New("it has more than 1 MiB")
	case text == "":
		return "", errors.New("it is empty")
	}
	return text, nil
}

// hasSecret reports whether the command takes a secret option.
func (v *verb) hasSecret() bool {
	return v.options.first(func(o *option) bool { return o.secret }) != nil
}
