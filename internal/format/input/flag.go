package input

// Flag is a command-line option that sets a variable. It implements pflag.Value.
type Flag[T any] struct {
	to     *T
	kind   string
	parse  func(string) (T, error)
	format func(T) string
}

// NewFlag returns an option for the variable to. kind names its values in the help.
func NewFlag[T any](to *T, kind string, parse func(string) (T, error), format func(T) string) *Flag[T] {
	return &Flag[T]{to, kind, parse, format}
}

// Set reads a value. After an error the variable is unchanged.
func (f *Flag[T]) Set(s string) error {
	v, err := f.parse(s)
	if err == nil {
		*f.to = v
	}
	return err
}

func (f *Flag[T]) String() string { return f.format(*f.to) }

// Type returns the kind of the values.
func (f *Flag[T]) Type() string { return f.kind }
