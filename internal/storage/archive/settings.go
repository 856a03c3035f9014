package archive

import "context"

// End tells why a writer has stopped writing its chain.
type End string

// The reasons. A chain whose writer has died or left has none.
const (
	SwitchedOff End = "off"
	Deleted     End = "deleted"
)

// Sealed is a document in a note.
type Sealed struct {
	Blob []byte `json:"blob"`
	Sum  string `json:"sum"` // by which the writer, which cannot decrypt, notices a change
}

// Seal returns a sealed document: old, if that has the same content.
func (k Key) Seal(document []byte, old Sealed) (Sealed, error) {
	sum := hashOf([]byte(k.WriterText() + string(document)))
	if sum == old.Sum {
		return old, nil
	}
	blob, err := k.seal(document)
	if err != nil {
		return old, err
	}
	return Sealed{blob, sum}, nil
}

// Settings returns the newest document with the settings of the resource, or nil, and why the archive has ended, if it has.
func (a *Archive) Settings(ctx context.Context) (document []byte, end End, err error) {
	notes := a.allFacts(ctx)
	for _, n := range notes {
		end = notes[0].facts.End
		switch {
		case n.err != nil && len(n.order) > 0:
			return nil, end, n.err
		case n.facts.Settings.Blob != nil && n.facts.sameResource(notes[0].facts):
			document, err = (&object{entry: n.note()}).unseal(nil, n.facts.Settings.Blob)
			return document, end, err
		}
	}
	return nil, end, nil
}
