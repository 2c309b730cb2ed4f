// Command release builds everything that a release has into one folder: binaries in archives, deb and rpm packages, an image, a
// list of what is inside, Python wheels, the manual's site, and checksums.
// Two builds of one commit by one version of Go and Python give the same bytes.
//
// `make release` runs it. Each kind of file is made in a file of its own here; files/ has what packages install beside the program.
//
// Why no ready tool does it:
//
//	GoReleaser  needs a registry or Docker to build an image, and other programs for the list of components and for signatures
//	nfpm        as a library brings 420 packages, a git client among them, to write two formats. A deb package is an ar archive with two
//	            tar files, and google/rpmpack writes rpm
//	ko          takes its base image from a registry, so the same commit gives another image later
//	cobra/doc   reads help texts as Markdown, and loses their stars and underscores
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
)

// platforms are what a release has binaries for.
const platforms = "linux/amd64,linux/arm64,darwin/amd64,darwin/arm64,windows/amd64,windows/arm64"

// order is what somebody wants to be built.
type order struct {
	root      string // of the repository
	out       string
	version   string // like v1.2.3; empty: from python/VERSION
	platforms []string
	key       string // file with a private OpenPGP key; empty: nothing is signed
	password  string // of the key
}

func main() {
	var o order
	flag.StringVar(&o.root, "root", "..", "folder of the repository")
	flag.StringVar(&o.out, "out", "../dist", "folder for the release; what it has is deleted")
	flag.StringVar(&o.version, "version", "", "version like v1.2.3; default: from python/VERSION")
	list := flag.String("platforms", platforms, "what to build for, OS/ARCH,…")
	flag.StringVar(&o.key, "key", os.Getenv("SIGNING_KEY"), "file with a private OpenPGP key to sign the checksums with; default: SIGNING_KEY")
	flag.Parse()
	o.platforms = strings.Split(*list, ",")
	o.password = os.Getenv("SIGNING_PASSWORD")
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := build(ctx, o); err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func build(ctx context.Context, o order) error {
	s, err := readSource(ctx, o.root, o.version)
	if err != nil {
		return err
	}
	say("version %s of commit %.12s", s.version, cmp.Or(s.commit, "unknown"))
	if s.changed {
		say("the work tree has changes that are not committed, so nobody else can build the same")
	}
	work, err := os.MkdirTemp("", "statefun-release-")
	if err != nil {
		return fmt.Errorf("make a folder for the build: %w", err)
	}
	defer func() { _ = os.RemoveAll(work) }() // a temporary folder that stays harms nobody
	binaries, err := s.compile(ctx, work, o.platforms)
	if err != nil {
		return err
	}
	if err := s.buildSite(ctx, work); err != nil {
		return err
	}
	return s.assemble(ctx, o, work, binaries)
}

// assemble writes everything that is made of the binaries and the site. Two runs write the same.
func (s *source) assemble(ctx context.Context, o order, work string, binaries []binary) error {
	if err := os.RemoveAll(o.out); err != nil {
		return fmt.Errorf("empty the folder for the release: %w", err)
	}
	if err := os.MkdirAll(o.out, 0o755); err != nil {
		return fmt.Errorf("make the folder for the release: %w", err)
	}
	common, err := s.commonFiles(ctx, work, binaries)
	if err != nil {
		return err
	}
	for _, b := range binaries {
		if err := s.pack(o.out, b, common); err != nil {
			return err
		}
	}
	if err := s.writeWheels(ctx, o.out, work, binaries, common); err != nil {
		return err
	}
	if err := s.writeImage(o.out, binaries, common); err != nil {
		return err
	}
	if err := s.writeSite(o.out, work); err != nil {
		return err
	}
	if err := s.writeChart(o.out); err != nil {
		return err
	}
	if err := s.writeComponents(o.out, common.modules); err != nil {
		return err
	}
	if err := s.writeNotes(o.out); err != nil {
		return err
	}
	return writeChecksums(o)
}

// pack writes the packages for one platform.
func (s *source) pack(out string, b binary, c *common) error {
	program, err := os.ReadFile(b.path)
	if err != nil {
		return fmt.Errorf("read a binary: %w", err)
	}
	if err := s.writeArchive(out, b, program, c); err != nil {
		return err
	}
	if b.os != "linux" {
		return nil
	}
	files, err := s.installed(program, c)
	if err != nil {
		return err
	}
	if err := s.writeDeb(out, b, withCompletions(files, c.completions, "usr/share/zsh/vendor-completions")); err != nil {
		return err
	}
	return s.writeRPM(out, b, withCompletions(files, c.completions, "usr/share/zsh/site-functions"))
}

// write makes a file of the release.
func write(out, name string, content []byte) error {
	if err := os.WriteFile(filepath.Join(out, name), content, 0o644); err != nil {
		return fmt.Errorf("write a file of the release: %w", err)
	}
	say("%s, %.1f MB", name, float64(len(content))/1e6)
	return nil
}

func say(format string, args ...any) { fmt.Printf("release: "+format+"\n", args...) }
