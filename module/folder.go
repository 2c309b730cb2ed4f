package module

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/statefun-kafka/statefun-kafka/internal/yamlfile"
)

// modulesOf removes files that are not modules from a folder with a module.yaml, such as the docker-compose.yml of a project:
// StateFun reads module.yaml only. Other modules in the folder count, whatever their names are.
func (r *reader) modulesOf(folder string, files []string) []string {
	if !slices.Contains(files, filepath.Join(folder, "module.yaml")) {
		return files
	}
	return slices.DeleteFunc(files, func(path string) bool {
		if filepath.Base(path) == "module.yaml" || !r.isOther(path) {
			return false
		}
		r.warn(Position{File: path}, "is ignored: it is not a module, and this folder has a module.yaml", "")
		return true
	})
}

// isOther tells whether all documents of a file are YAML and none is one of a module. What cannot be read is not: its
// problem has to be told.
func (r *reader) isOther(path string) bool {
	info, err := os.Stat(path)
	if err != nil || info.Size() > largestFile {
		return false
	}
	text, err := readUpTo(path, largestFile)
	if err != nil {
		return false
	}
	quiet := newReader(r.opt)
	for _, d := range yamlfile.Split(yamlfile.Normalize(text)) {
		root, ok := quiet.parse(path, d)
		if quiet.misshapen {
			return true
		}
		if len(quiet.problems) > 0 {
			return false
		}
		if !ok || !isMap(root.yaml) {
			continue
		}
		keys := root.object().fields
		_, kind := keys["kind"]
		_, spec := keys["spec"]
		_, module := keys["module"]
		_, object := keys["apiVersion"]
		if !object && (kind || spec || module) {
			return false
		}
	}
	return true
}
