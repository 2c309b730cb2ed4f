// Package programs holds today's code against the previous release, where both meet in an upgrade: the
// Python packages read each other's values and share the runs of workflows, each client works with the
// other's worker, and commands, flags and metrics keep their names.
package programs
