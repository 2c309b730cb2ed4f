// Package previous holds the manual and the examples of the last release against today's code.
//
// The pages, the examples and the tests that run them come from the git history, so shortening
// today's manual or changing today's tests cannot shrink the promise. Where today's code refuses one
// of them, steps_test.go applies the step that the changelog gives to users.
package previous
