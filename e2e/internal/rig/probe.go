//go:build e2e

package rig

import (
	"errors"
	"testing"
)

// ErrFatal is the result of Catch after a call of Fatalf.
var ErrFatal = errors.New("a Fatal was called")

// FatalProbe turns Fatalf into a panic that Catch returns as an error.
type FatalProbe struct{ testing.TB }

func (p *FatalProbe) Fatalf(string, ...any) { panic(ErrFatal) }

func (p *FatalProbe) Helper() {}

// Catch runs f, and returns ErrFatal if it has called Fatalf.
func (p *FatalProbe) Catch(f func()) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = r.(error)
		}
	}()
	f()
	return nil
}

// ErrorProbe counts calls of Errorf instead of failing the test.
type ErrorProbe struct {
	testing.TB
	N int
}

func (p *ErrorProbe) Errorf(string, ...any) { p.N++ }

func (p *ErrorProbe) Helper() {}
