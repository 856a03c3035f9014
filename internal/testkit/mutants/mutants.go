// Package mutants builds deliberate mistakes into the product, to prove that the tests notice them.
//
// A mutant names a function and a piece of its text, so it follows the function from file to file. For a test build,
// the function gets a second body with the mistake. The variable MARS_MUTANT chooses that body when the program
// starts. So one build serves all mutants, and neither the sources nor the released programs contain any.
//
// Check runs the mutants of one package. Product has those that only whole clusters show.
package mutants

// Mutant is a deliberate mistake.
type Mutant struct {
	Name string
	Edit
	// Also has the other edits of a mistake that needs several.
	Also []Edit

	// Run is a pattern of the tests that must fail. It takes the place of that of the group.
	Run string
	// Panics says that the tests notice the mistake by a panic. Otherwise a panic counts as a fault of the mutant.
	Panics bool
}

// Edit replaces a piece of a function.
type Edit struct {
	// In names the function, as "package.Function" or "package.Type.Method".
	In string
	// Old must occur once in the body. If it is empty, New has statements that run before the body.
	Old string
	// New takes the place of Old. In it, OLD stands for that text.
	New string
}

// selector is the variable of the environment that has the name of the active mutant.
const selector = "MARS_MUTANT"
