// Package rehearsal makes recorded calls again, at another version of their function, and says what that version does differently.
//
// It needs neither Kafka nor a worker: a recorded call brings its states, and no answer takes effect.
//
// Times and random ids differ in every run, and only the new version can still be asked. So each call is made twice, and what differs between
// these two answers is noise. Values are compared field by field, so that noise in one field does not hide a change in the next one.
//
//	run.go       which calls are made, when, and how often
//	sample.go    chooses among many recorded calls
//	endpoint.go  one call of one version, with the states that it declares
//	compare.go   the differences of a call: failures, states, and what is sent
//	effects.go   what an answer sends, and which of it belongs to which of another answer
//	maps.go      the entries that a call is sent, and the differences of those that it changes
//	fields.go    the differences of a value
//	tree.go      a value as fields
//	clock.go     whether a value is the time of its call
//	delay.go     whether a delay is the time until a deadline
//	date.go      the differences of the date of a message
//	report.go    the differences of all calls
//	write.go     a call as a line of JSON
//	read.go      the reverse, for lines that people have edited
//	maplines.go  a map in such a line, in both directions
//	lines.go     the lines of a file, and how some of them are replaced
package rehearsal
