// Package released runs on today's code what the users of a release have in their pipelines: tests,
// type checks and saved calls. The tests come from the git history, so a change of behaviour cannot
// pass by changing its test too. The file differences.txt lists what must fail.
package released
