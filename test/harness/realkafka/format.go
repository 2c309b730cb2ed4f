package realkafka

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// formatStorage formats the storage unless the folder already holds a formatted one. Kafka's tool for it takes half as long as the start of a
// broker, and writes the same for all nodes of one id, with the same roles and features. So what it wrote first is kept beside the jars.
func (b *Broker) formatStorage(ctx context.Context) error {
	data := filepath.Join(b.dir, "data")
	if _, err := os.Stat(filepath.Join(data, "meta.properties")); err == nil {
		return nil
	}
	var features []string
	for _, name := range slices.Sorted(maps.Keys(b.options.Features)) {
		features = append(features, "--feature", fmt.Sprintf("%s=%d", name, b.options.Features[name]))
	}
	same := sha256.Sum256(fmt.Append(nil, clusterID, b.id, b.properties()["process.roles"], features))
	kept := filepath.Join(filepath.Dir(b.install.archive), fmt.Sprintf("formatted-%x", same[:4]))
	if err := os.CopyFS(data, os.DirFS(kept)); err == nil || !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	arguments := append(b.javaFlags(), "kafka.tools.StorageTool", "format", "--cluster-id", clusterID, "--config", filepath.Join(b.dir, "server.properties"))
	if out, err := exec.CommandContext(ctx, "java", append(arguments, features...)...).CombinedOutput(); err != nil {
		return fmt.Errorf("format the storage of Kafka %s in %s: %w\n%s", b.Version(), b.dir, err, out)
	}
	return keep(data, kept)
}

// keep copies a folder, which gets its name when it is whole. Another process may be first.
func keep(folder, kept string) error {
	unfinished, err := os.MkdirTemp(filepath.Dir(kept), "unfinished-")
	if err != nil {
		return fmt.Errorf("make a folder for a formatted storage: %w", err)
	}
	defer func() { _ = os.RemoveAll(unfinished) }()
	if err := os.CopyFS(unfinished, os.DirFS(folder)); err != nil {
		return fmt.Errorf("keep a formatted storage: %w", err)
	}
	if err := os.Rename(unfinished, kept); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("keep a formatted storage: %w", err)
	}
	return nil
}
