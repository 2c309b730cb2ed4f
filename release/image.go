package main

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// stateFolder is the image's volume.
const stateFolder = "var/lib/statefun-kafka"

// writeImage writes the image for all Linux platforms as an archive of an OCI layout. It has the program, certificates and a user,
// and no shell: so less can be attacked, and only the program needs updates. Its health check is therefore the command statefun-kafka health.
// What containers are told about it is the same as in the Dockerfile.
func (s *source) writeImage(out string, binaries []binary, c *common) error {
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	images := 0
	for _, b := range binaries {
		if b.os != "linux" {
			continue
		}
		image, err := s.image(b, c)
		if err != nil {
			return err
		}
		images++
		index = mutate.AppendManifests(index, mutate.IndexAddendum{
			Add: image, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: b.os, Architecture: b.arch}},
		})
	}
	if images == 0 {
		return nil
	}
	folder, err := os.MkdirTemp("", "statefun-image-")
	if err != nil {
		return fmt.Errorf("make a folder for the image: %w", err)
	}
	defer func() { _ = os.RemoveAll(folder) }() // a temporary folder that stays harms nobody
	written, err := layout.Write(folder, empty.Index)
	if err != nil {
		return fmt.Errorf("write the image: %w", err)
	}
	name := map[string]string{"org.opencontainers.image.ref.name": s.imageTag()}
	if err := written.AppendIndex(index, layout.WithAnnotations(name)); err != nil {
		return fmt.Errorf("write the image: %w", err)
	}
	files, err := readTree(folder)
	if err != nil {
		return err
	}
	content, err := tarred(files, s.time, "")
	if err != nil {
		return err
	}
	return write(out, fmt.Sprintf("statefun-kafka_%s_image.tar", s.number()), content)
}

// imageTag is the version; tags of images know no plus sign.
func (s *source) imageTag() string { return strings.ReplaceAll(s.number(), "+", "_") }

func readTree(folder string) ([]file, error) {
	var files []file
	err := fs.WalkDir(os.DirFS(folder), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(filepath.Join(folder, path))
		files = append(files, file{path: path, body: text})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the image: %w", err)
	}
	return files, nil
}

func (s *source) image(b binary, c *common) (v1.Image, error) {
	program, err := os.ReadFile(b.path)
	if err != nil {
		return nil, fmt.Errorf("read a binary: %w", err)
	}
	// The program is a layer of its own, so that an upgrade fetches nothing else.
	layers := [][]file{
		{
			{path: "etc/passwd", body: fmt.Appendf(nil, "root:x:0:0:root:/root:/sbin/nologin\n%s:x:%d:%d::/%s:/sbin/nologin\n", user, userID, userID, stateFolder)},
			{path: "etc/group", body: fmt.Appendf(nil, "root:x:0:\n%s:x:%d:\n", user, userID)},
			{path: "etc/ssl/certs/ca-certificates.crt", body: authorities()},
			{path: "tmp", folder: true, mode: 0o1777},
			{path: stateFolder, folder: true, owner: user, group: user},
		},
		{
			{path: "usr/local/bin/statefun-kafka", body: program, mode: 0o755},
			{path: "usr/share/doc/statefun-kafka/copyright", body: append(append(c.license[:len(c.license):len(c.license)], '\n'), c.notices...)},
		},
	}
	image := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	for _, files := range layers {
		content, err := tarred(files, s.time, "")
		if err != nil {
			return nil, err
		}
		layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content)), nil }, tarball.WithMediaType(types.OCILayer))
		if err != nil {
			return nil, fmt.Errorf("make a layer: %w", err)
		}
		if image, err = mutate.Append(image, mutate.Addendum{Layer: layer, History: v1.History{Created: v1.Time{Time: s.time}, CreatedBy: "make release"}}); err != nil {
			return nil, fmt.Errorf("add a layer: %w", err)
		}
	}
	config, err := image.ConfigFile()
	if err != nil {
		return nil, fmt.Errorf("read the image's settings: %w", err)
	}
	config = config.DeepCopy()
	config.OS, config.Architecture, config.Created, config.Config = b.os, b.arch, v1.Time{Time: s.time}, s.settings()
	if image, err = mutate.ConfigFile(image, config); err != nil {
		return nil, fmt.Errorf("set the image's settings: %w", err)
	}
	return image, nil
}

// settings are what the image tells container engines.
func (s *source) settings() v1.Config {
	return v1.Config{
		User: fmt.Sprintf("%d:%d", userID, userID), WorkingDir: "/" + stateFolder,
		Env:     []string{"PATH=/usr/local/bin", "STATEFUN_STATE_DIR=/" + stateFolder + "/state", "XDG_CACHE_HOME=/" + stateFolder + "/cache"},
		Volumes: map[string]struct{}{"/" + stateFolder: {}}, ExposedPorts: map[string]struct{}{"9090/tcp": {}},
		Entrypoint: []string{"statefun-kafka"}, Cmd: []string{"--help"},
		Healthcheck: &v1.HealthConfig{
			Test: []string{"CMD", "statefun-kafka", "health"}, Interval: 2 * time.Second, Timeout: 3 * time.Second, StartPeriod: 10 * time.Second, Retries: 15,
		},
		Labels: map[string]string{
			"org.opencontainers.image.title": "statefun-kafka", "org.opencontainers.image.description": summary,
			"org.opencontainers.image.licenses": "Apache-2.0",
			"org.opencontainers.image.version":  s.number(), "org.opencontainers.image.revision": s.commit,
		},
	}
}

// authorities are the certificate authorities that Mozilla trusts.
func authorities() []byte {
	var b bytes.Buffer
	for root := range bundle.Roots() {
		_ = pem.Encode(&b, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}) // a buffer takes everything
	}
	return b.Bytes()
}
