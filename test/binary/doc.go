// Package binary builds programs with worker.Main and sf.Main, and uses their commands as a user does.
package binary
