package main

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// siteFolder is where buildSite leaves the site for writeSite.
func siteFolder(work string) string { return filepath.Join(work, "site") }

// buildSite builds the manual's site with the pinned tools of make docs.
func (s *source) buildSite(ctx context.Context, work string) error {
	python, err := command(ctx, s.root, nil, "go", "run", "./test/harness/sdks/setup", "-site")
	if err != nil {
		return fmt.Errorf("install the tools for the manual's site: %w", err)
	}
	_, err = command(ctx, s.root, nil, python, "scripts/site/build.py", siteFolder(work))
	return err
}

// writeSite packs the site, so that users have the manual of the version that they run.
func (s *source) writeSite(out, work string) error {
	name, site := "statefun-kafka_"+s.number()+"_manual", os.DirFS(siteFolder(work))
	var files []file
	err := fs.WalkDir(site, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		body, err := fs.ReadFile(site, path)
		files = append(files, file{path: name + "/" + path, body: body})
		return err
	})
	if err != nil {
		return fmt.Errorf("read the manual's site: %w", err)
	}
	content, err := tarred(files, s.time, "")
	if err != nil {
		return err
	}
	return write(out, name+".tar.gz", compressed(content))
}
