package refusal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
)

// failure is an error other than a refusal, with the command that has failed.
type failure struct {
	about Error
	err   error
}

func (f *failure) Error() string { return fmt.Sprintf("%s: %v", f.about.about(), f.err) }
func (f *failure) Unwrap() error { return f.err }

// Named adds command, resource and host to an error that does not have them.
func Named(err error, command, res, host string) error {
	if r, ok := as[*Error](err); ok {
		r.Command = cmp.Or(r.Command, command)
		r.Resource = cmp.Or(r.Resource, res)
		r.Host = cmp.Or(r.Host, host)
		return err
	}
	if err == nil || errors.Is(err, context.Canceled) {
		return err
	}
	if is[List](err) || is[*failure](err) || is[*UsageError](err) || is[*TimeoutError](err) || is[*InterruptedError](err) {
		return err
	}
	return &failure{Error{Command: command, Resource: res, Host: host}, err}
}

// Titled lets the errors in err begin with title instead of command, resource and host, unless they have a title. It is
// for a command whose subject is not the host that acts.
func Titled(err error, title string) error {
	for _, one := range Split(err) {
		if r, ok := as[*Error](one); ok {
			r.title = cmp.Or(r.title, title)
		}
		if f, ok := as[*failure](one); ok {
			f.about.title = cmp.Or(f.about.title, title)
		}
		if t, ok := as[*TimeoutError](one); ok {
			t.title = cmp.Or(t.title, title)
		}
		if i, ok := as[*InterruptedError](one); ok {
			i.title = cmp.Or(i.title, title)
		}
	}
	return err
}

// CodeOf returns the code of an error. Of a List it returns the first one, but Timeout counts less than other codes, and
// Salvaged counts least.
func CodeOf(err error) Code {
	if list, ok := as[List](err); ok {
		return list.code()
	}
	r, refused := as[*Error](err)
	switch {
	case is[*UsageError](err):
		return Invalid
	case is[*TimeoutError](err):
		return Timeout
	case refused:
		return r.Code
	}
	return Failed
}

// Hint returns what to do after an error, "" if that is not known.
func Hint(err error) string {
	if r, ok := as[*Error](err); ok {
		return r.Hint
	}
	if u, ok := as[*UsageError](err); ok {
		return u.Hint
	}
	if t, ok := as[*TimeoutError](err); ok {
		return t.Hint
	}
	return ""
}

// Split returns the errors of a List, or err alone.
func Split(err error) []error {
	if list, ok := as[List](err); ok {
		return list
	}
	return []error{err}
}

// ResourceOf returns the resource of a refusal or a failure, "" if it is not known.
func ResourceOf(err error) string {
	if r, ok := as[*Error](err); ok {
		return r.Resource
	}
	if f, ok := as[*failure](err); ok {
		return f.about.Resource
	}
	if t, ok := as[*TimeoutError](err); ok {
		return t.Resource
	}
	return ""
}

func as[T error](err error) (found T, ok bool) {
	ok = errors.As(err, &found)
	return found, ok
}

func is[T error](err error) bool {
	_, ok := as[T](err)
	return ok
}

func (l List) code() Code {
	result := Salvaged
	for _, e := range l {
		switch code := CodeOf(e); code {
		case Salvaged:
		case Timeout:
			result = Timeout
		default:
			return code
		}
	}
	return result
}

// IsFinished reports whether an operation with this result has done all its work, although it may have left out bad
// blocks.
func IsFinished(err error) bool { return err == nil || CodeOf(err) == Salvaged }
