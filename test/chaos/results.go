package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"syscall"
)

// result is a finished run, or a finished batch of simulations.
type result struct {
	// Command repeats the run, and so names it.
	Command string `json:"command"`
	// Version is the state of the checkout that was tested.
	Version string  `json:"version"`
	Outcome outcome `json:"outcome"`
}

// results is the file from which an interrupted suite goes on, with a line for each result. A nil *results keeps nothing.
type results struct {
	file    *os.File
	version string
	earlier map[string]result // by command

	mu sync.Mutex // jobs share the results
	// foreign counts the results of another version that were used.
	foreign int
}

// openResults locks the file. With resume it reads the results that the file has, and otherwise it drops them.
func openResults(path, version string, resume bool) (_ *results, err error) {
	flags := os.O_RDWR | os.O_APPEND
	if !resume {
		flags |= os.O_CREATE
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, fmt.Errorf("make the folder of the results: %w", err)
	}
	file, err := os.OpenFile(path, flags, 0o644)
	if err != nil {
		return nil, fmt.Errorf("open the results of this seed: %w", err)
	}
	defer func() {
		if err != nil {
			file.Close()
		}
	}()
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, fmt.Errorf("another suite writes %s; end it, or take another seed: %w", path, err)
	}
	var text []byte
	if resume {
		if text, err = io.ReadAll(file); err != nil {
			return nil, fmt.Errorf("read the results: %w", err)
		}
	}
	text = text[:bytes.LastIndexByte(text, '\n')+1] // the interruption may have torn the last line
	all := &results{file: file, version: version, earlier: map[string]result{}}
	for line := range bytes.Lines(text) {
		var r result
		if err := json.Unmarshal(line, &r); err != nil {
			return nil, fmt.Errorf("read the results in %s: %w", path, err)
		}
		all.earlier[r.Command] = r
	}
	return all, file.Truncate(int64(len(text)))
}

// find returns the earlier outcome of a run. A bad run stays bad until the checkout changes: a repetition that passes would explain nothing.
func (all *results) find(command string) (outcome, bool) {
	if all == nil {
		return outcome{}, false
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	r, known := all.earlier[command]
	if known && r.Version != all.version {
		if !r.Outcome.good() {
			return outcome{}, false
		}
		all.foreign++
	}
	return r.Outcome, known
}

func (all *results) add(command string, o outcome) error {
	if all == nil {
		return nil
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if err := errors.Join(json.NewEncoder(all.file).Encode(result{command, all.version, o}), all.file.Sync()); err != nil {
		return fmt.Errorf("keep the result of a run: %w", err)
	}
	return nil
}
