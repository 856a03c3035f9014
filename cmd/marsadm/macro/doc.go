// Package macro turns the symlink tree into the values and lines that `marsadm
// view` prints. A Context has the input (tree, node, resource, clock); every view
// is a Macro that is found by its name and evaluated in a Context.
//
// Macros are of two kinds, in one table. Primitives are Go functions that read links
// and compute one value or word. Complex ones are texts of
// the macro language (docs/reference/VIEWS.md) that put primitives together to lines and
// blocks; they are the files in views/. A Library adds files of the
// administrator, which are found before both, also where other macros use them.
//
// A text goes through three stages: source.go removes comments and stores where
// every byte came from, parse.go makes a tree of verbatim pieces and calls, machine.go
// evaluates it. Arguments are evaluated by the macro that gets them. The macros of the
// language itself are in builtin.go, operators.go, text.go and glob.go.
//
// Package cluster/status has the same facts as a structure, for JSON, `marsadm check`
// and `marsadm why`.
//
// # Guarantees
//
//   - Evaluation reads only what the Context offers. It writes nothing and never
//     blocks, except by %setlink, %sleep and %wait-..., which go through hooks of the
//     Context.
//   - The same tree, clock and files give the same text.
//   - A malformed or missing link yields an empty value or 0, never a panic.
//   - Every evaluation ends: steps, bytes and depth are limited, and the context can
//     cancel it. An error names the macro, line and column, what is wrong and what was
//     expected.
//   - Old values are not shown as current ones: rates of an unreachable host are 0, ages grow
//     with the clock, and a disk counts as consistent only if it is a state that the
//     device has had.
//
// # Non-guarantees
//
//   - The tree is what this node knows. The state of another host is as old as its last heartbeat (see the alive-age
//     views).
//   - Regular expressions are Go's: those of Perl without look-around and
//     back-references.
package macro
