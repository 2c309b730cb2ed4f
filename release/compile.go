package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
)

// binary is the program for one platform.
type binary struct {
	os, arch string
	path     string
}

func (b binary) program() string {
	if b.os == "windows" {
		return "statefun-kafka.exe"
	}
	return "statefun-kafka"
}

// compile builds the program for each platform, without anything that differs between machines.
func (s *source) compile(ctx context.Context, folder string, platforms []string) ([]binary, error) {
	var list []binary
	for _, platform := range platforms {
		system, arch, ok := strings.Cut(platform, "/")
		if !ok {
			return nil, fmt.Errorf("platform %q: want OS/ARCH, like linux/amd64", platform)
		}
		b, err := s.compileOne(ctx, folder, system, arch)
		if err != nil {
			return nil, err
		}
		list = append(list, b)
	}
	return list, nil
}

func (s *source) compileOne(ctx context.Context, folder, system, arch string) (binary, error) {
	say("building for %s/%s", system, arch)
	path, err := filepath.Abs(filepath.Join(folder, system+"_"+arch))
	if err != nil {
		return binary{}, fmt.Errorf("the path of a binary: %w", err)
	}
	// Settings of the machine that would change the program: they are the defaults for everybody.
	env := []string{"CGO_ENABLED=0", "GOOS=" + system, "GOARCH=" + arch, "GOFLAGS=", "GOAMD64=v1", "GOARM64=v8.0", "GOEXPERIMENT=", "GOWORK=off"}
	// With -buildvcs, Go would record a version from git tags, and a tag would change the checksums.
	_, err = command(ctx, s.root, env, "go", "build", "-trimpath", "-buildvcs=false", "-ldflags", "-s -w -X main.version="+s.version,
		"-o", path, "./cmd/statefun-kafka")
	return binary{system, arch, path}, err
}

// own is the binary that runs on this machine.
func own(binaries []binary) (binary, error) {
	for _, b := range binaries {
		if b.os == runtime.GOOS && b.arch == runtime.GOARCH {
			return b, nil
		}
	}
	return binary{}, errors.New("the platforms lack " + runtime.GOOS + "/" + runtime.GOARCH + ": the program itself writes its manual pages, so this machine has to run it")
}
