package cli

import (
	"encoding/json"
	"path"

	"mars/internal/format/input"
	"mars/internal/format/redact"
)

var jsonString = input.Pattern(`"(?:[^"\\]|\\.)*"`)

// clean removes the secrets from a file. JSON is cleaned string by string, because its escapes could hide a secret, and
// because it has to stay valid.
func clean(name, content string) string {
	switch path.Ext(name) {
	case ".json", ".jsonl":
		return jsonString().ReplaceAllStringFunc(content, cleanJSONString)
	}
	return redact.Public(content)
}

func cleanJSONString(literal string) string {
	text := redact.Mark
	_ = json.Unmarshal([]byte(literal), &text)      // an invalid string becomes the mark
	encoded, _ := json.Marshal(redact.Public(text)) // it cannot fail for a string
	return string(encoded)
}
