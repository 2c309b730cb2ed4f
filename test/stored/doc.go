// Package stored proves that today's program opens all that each release has stored.
//
// The folder archives has one file for each release. Its worker and its SDKs have played the first
// half of each story in the files stories_*_test.go, and have stopped in the middle of their work.
// The tests play the second half with today's code. They build no release, and need no network.
//
//	broker/       the folder of broker --data-dir: all topics, and the group's offsets
//	rescaling/    the same, after a rescale was killed
//	state/        the worker's state folder
//	module.yaml   the module, with the parts that the release's SDKs have generated
//	notes.json    the output so far, and what only the recording knows, such as idempotency keys
//	backup.gz, export.jsonl, export.parquet, calls-*.jsonl
//	              what the release's commands have written
//	files/        what the functions have written, such as the database of once
//
// To add a release, list it in releases_test.go, give each new kind of stored data a story, and run:
//
//	go test ./test/stored -record -run /0.9.0
//
// That builds the release from the git history. The folder of the broker has the format of kfake,
// which may change with its version. Then record all archives again, without -run. So the programs
// in testdata must go on running with the SDKs of each release.
//
// Archives grow old, so a story may use only two distances in time: soon, which has passed before
// an archive is written, and a century.
package stored
