package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
)

// chartVersions are the two lines of Chart.yaml that a release sets.
var chartVersions = regexp.MustCompile(`(?m)^version:.*\nappVersion:.*$`)

// writeChart packs the Helm chart as helm package does, with the version of the release for the chart and for its image.
func (s *source) writeChart(out string) error {
	folder := os.DirFS(filepath.Join(s.root, "charts", "statefun-kafka"))
	var files []file
	err := fs.WalkDir(folder, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || path == ".helmignore" {
			return err
		}
		text, err := fs.ReadFile(folder, path)
		if path == "Chart.yaml" {
			text = chartVersions.ReplaceAll(text, fmt.Appendf(nil, "version: %q\nappVersion: %q", s.number(), s.imageTag()))
		}
		files = append(files, file{path: "statefun-kafka/" + path, body: text})
		return err
	})
	if err != nil {
		return fmt.Errorf("read the Helm chart: %w", err)
	}
	content, err := tarred(files, s.time, "")
	if err != nil {
		return err
	}
	return write(out, "statefun-kafka-"+s.number()+".tgz", compressed(content))
}
