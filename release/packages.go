package main

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/rpmpack"
)

const (
	summary     = "Stateful functions on Kafka"
	description = "A worker calls functions behind HTTP for the records of Kafka topics. It keeps state for each key and processes each record exactly once."
	maintainer  = "statefun-kafka maintainers <maintainers@statefun-kafka.invalid>"
)

// scripts are run by dpkg and rpm with different arguments, and know both.
var scripts = []struct{ name, deb string }{
	{"preinstall.sh", "preinst"}, {"postinstall.sh", "postinst"}, {"preremove.sh", "prerm"}, {"postremove.sh", "postrm"},
}

// installed are the files of a package for Linux.
func (s *source) installed(program []byte, c *common) ([]file, error) {
	unit, err := shipped.ReadFile("files/statefun-kafka.service")
	if err != nil {
		return nil, fmt.Errorf("read the unit: %w", err)
	}
	environment, err := shipped.ReadFile("files/environment")
	if err != nil {
		return nil, fmt.Errorf("read the environment file: %w", err)
	}
	files := []file{
		{path: "usr/bin/statefun-kafka", body: program, mode: 0o755},
		{path: "usr/lib/systemd/system/statefun-kafka.service", body: unit},
		{path: "etc/statefun-kafka", folder: true},
		{path: "etc/statefun-kafka/environment", body: environment, mode: 0o640, group: user, config: true}, // it may have passwords
		{path: "var/lib/statefun-kafka", folder: true, mode: 0o750, owner: user, group: user},
		{path: "usr/share/doc/statefun-kafka", folder: true},
		{path: "usr/share/doc/statefun-kafka/copyright", body: slices.Concat(c.license, []byte("\n"), c.notices)},
		{path: "usr/share/doc/statefun-kafka/examples", folder: true},
		{path: "usr/share/doc/statefun-kafka/examples/module.yaml", body: c.example},
	}
	for _, f := range c.manual {
		files = append(files, file{path: "usr/share/man/man1/" + f.path + ".gz", body: compressed(f.body)})
	}
	return files, nil
}

// withCompletions adds the scripts for shells; distributions look for those of zsh in different folders.
func withCompletions(files []file, c []file, zsh string) []file {
	files = slices.Clone(files)
	for _, f := range c {
		switch f.path {
		case "bash":
			files = append(files, file{path: "usr/share/bash-completion/completions/statefun-kafka", body: f.body})
		case "zsh":
			files = append(files, file{path: zsh + "/_statefun-kafka", body: f.body})
		case "fish":
			files = append(files, file{path: "usr/share/fish/vendor_completions.d/statefun-kafka.fish", body: f.body})
		}
	}
	return files
}

// writeDeb writes a package for dpkg: an ar archive of a version number, what dpkg has to know, and the files.
func (s *source) writeDeb(out string, b binary, files []file) error {
	var size int
	var sums, configs strings.Builder
	for _, f := range files {
		size += len(f.body)
		if f.config {
			configs.WriteString("/" + f.path + "\n")
		} else if !f.folder {
			fmt.Fprintf(&sums, "%x  %s\n", md5.Sum(f.body), f.path) // dpkg --verify compares them
		}
	}
	version := s.packageVersion()
	about := fmt.Sprintf(`Package: statefun-kafka
Version: %s
Architecture: %s
Maintainer: %s
Installed-Size: %d
Pre-Depends: passwd
Recommends: ca-certificates
Section: net
Priority: optional
Description: %s
 %s
`, version, b.arch, maintainer, size/1024, summary, description)
	control := []file{{path: "control", body: []byte(about)}, {path: "md5sums", body: []byte(sums.String())}, {path: "conffiles", body: []byte(configs.String())}}
	for _, script := range scripts {
		text, err := shipped.ReadFile("files/" + script.name)
		if err != nil {
			return fmt.Errorf("read a script of the package: %w", err)
		}
		control = append(control, file{path: script.deb, body: text, mode: 0o755})
	}
	metadata, err := tarred(control, s.time, "./")
	if err != nil {
		return err
	}
	data, err := tarred(files, s.time, "./")
	if err != nil {
		return err
	}
	var deb bytes.Buffer
	deb.WriteString("!<arch>\n")
	for _, part := range []file{
		{path: "debian-binary", body: []byte("2.0\n")},
		{path: "control.tar.gz", body: compressed(metadata)},
		{path: "data.tar.gz", body: compressed(data)},
	} {
		fmt.Fprintf(&deb, "%-16s%-12d%-6d%-6d%-8s%-10d`\n", part.path, s.time.Unix(), 0, 0, "100644", len(part.body))
		deb.Write(part.body)
		if len(part.body)%2 == 1 {
			deb.WriteByte('\n')
		}
	}
	return write(out, fmt.Sprintf("statefun-kafka_%s_%s.deb", s.fileVersion(), b.arch), deb.Bytes())
}

// writeRPM writes a package for rpm.
func (s *source) writeRPM(out string, b binary, files []file) error {
	arch := map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[b.arch]
	r, err := rpmpack.NewRPM(rpmpack.RPMMetaData{
		Name: "statefun-kafka", Version: s.packageVersion(), Release: "1", Arch: arch, OS: "linux", Epoch: rpmpack.NoEpoch,
		Summary: summary, Description: description, Packager: maintainer, Licence: "Apache-2.0",
		BuildTime: s.time, BuildHost: "localhost", Compressor: "gzip:6",
		Requires:   rpmpack.Relations{{Name: "/usr/sbin/useradd"}},
		Recommends: rpmpack.Relations{{Name: "ca-certificates"}},
	})
	if err != nil {
		return fmt.Errorf("begin an rpm package: %w", err)
	}
	add := []func(string){r.AddPrein, r.AddPostin, r.AddPreun, r.AddPostun}
	for i, script := range scripts {
		text, err := shipped.ReadFile("files/" + script.name)
		if err != nil {
			return fmt.Errorf("read a script of the package: %w", err)
		}
		add[i](string(text))
	}
	slices.SortFunc(files, func(a, b file) int { return cmp.Compare(a.path, b.path) })
	for _, f := range files {
		r.AddFile(rpmFile(f, s.time))
	}
	var content bytes.Buffer
	if err := r.Write(&content); err != nil {
		return fmt.Errorf("write an rpm package: %w", err)
	}
	return write(out, fmt.Sprintf("statefun-kafka-%s-1.%s.rpm", s.fileVersion(), arch), content.Bytes())
}

func rpmFile(f file, at time.Time) rpmpack.RPMFile {
	const folder = 0o40000 // the type bits of a folder
	r := rpmpack.RPMFile{
		Name: "/" + f.path, Body: f.body, Mode: uint(cmp.Or(f.mode, 0o644)),
		Owner: cmp.Or(f.owner, "root"), Group: cmp.Or(f.group, "root"), MTime: uint32(at.Unix()),
	}
	if f.folder {
		r.Mode = folder | uint(cmp.Or(f.mode, 0o755))
	}
	if f.config {
		r.Type = rpmpack.ConfigFile | rpmpack.NoReplaceFile
	}
	return r
}
