package realregistry

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"

	"github.com/statefun-kafka/statefun-kafka/test/harness/offline"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
)

// oldestJava is what Apicurio needs. Kafka runs on 17, so the java of the path may be too old.
const oldestJava = 21

// Download gets the registry, and Java if the machine has none that is new enough, so that no test's time limit pays for it.
func Download(ctx context.Context) error {
	_, _, err := installed(ctx)
	return err
}

// installed gives the programs from the cache folder, which it fills under a lock.
func installed(ctx context.Context) (java, jar string, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", "", fmt.Errorf("find the cache folder for Apicurio Registry: %w", err)
	}
	cache = filepath.Join(cache, "statefun-kafka")
	unlock, err := process.Lock(filepath.Join(cache, "apicurio.lock"))
	if err != nil {
		return "", "", err
	}
	defer func() { err = errors.Join(err, unlock()) }()
	if java = newestJava(javaHomes()); java == "" {
		java, err = installJava(ctx, cache)
		if err != nil {
			return "", "", err
		}
	}
	folder := filepath.Join(cache, "apicurio-"+Version)
	err = fill(folder, func() error {
		archive := filepath.Join(folder, "apicurio-registry-app-"+Version+"-all.tar.gz")
		if err := run(ctx, "mvn", "-q", "-B", "org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy",
			"-Dartifact=io.apicurio:apicurio-registry-app:"+Version+":tar.gz:all", "-DoutputDirectory="+folder); err != nil {
			return fmt.Errorf("get Apicurio Registry with Maven: %w", err)
		}
		return errors.Join(run(ctx, "tar", "-xzf", archive, "-C", folder), os.Remove(archive))
	})
	return java, filepath.Join(folder, "quarkus-run.jar"), err
}

func installJava(ctx context.Context, cache string) (java string, err error) {
	folder := filepath.Join(cache, fmt.Sprint("java-", oldestJava))
	err = fill(folder, func() error {
		return run(ctx, "micromamba", "create", "--yes", "--quiet", "--prefix", folder, "--channel", "conda-forge", fmt.Sprint("openjdk=", oldestJava))
	})
	if err != nil {
		return "", fmt.Errorf("get Java %d for Apicurio Registry: set JAVA_HOME to that version or a later one, or install micromamba: %w", oldestJava, err)
	}
	return filepath.Join(folder, "bin", "java"), nil
}

// fill makes a folder unless it is complete. What an interrupted attempt has left is removed.
func fill(folder string, create func() error) error {
	complete := filepath.Join(folder, "ready")
	if _, err := os.Stat(complete); err == nil {
		return nil
	}
	if err := offline.Check(filepath.Base(folder), "kafka"); err != nil {
		return err
	}
	if err := os.RemoveAll(folder); err != nil {
		return err
	}
	if err := create(); err != nil {
		return err
	}
	return os.WriteFile(complete, nil, 0o644)
}

func run(ctx context.Context, tool string, args ...string) error {
	if out, err := exec.CommandContext(ctx, tool, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("run %s: %w\n%s", tool, err, out)
	}
	return nil
}

// javaHomes are the folders where the machine may have a Java: that of JAVA_HOME, that of the path, and those of Linux and macOS.
func javaHomes() []string {
	var homes []string
	if home := os.Getenv("JAVA_HOME"); home != "" {
		homes = append(homes, home)
	}
	if link, err := exec.LookPath("java"); err == nil {
		if java, err := filepath.EvalSymlinks(link); err == nil {
			homes = append(homes, filepath.Dir(filepath.Dir(java)))
		}
	}
	linux, _ := filepath.Glob("/usr/lib/jvm/*") // only a wrong pattern is an error
	mac, _ := filepath.Glob("/Library/Java/JavaVirtualMachines/*/Contents/Home")
	return slices.Concat(homes, linux, mac)
}

var javaVersion = regexp.MustCompile(`(?m)^JAVA_VERSION="(\d+)`)

// newestJava gives the program of the newest Java in some folders, or nothing if none is new enough.
func newestJava(homes []string) (java string) {
	newest := oldestJava - 1
	for _, home := range homes {
		release, err := os.ReadFile(filepath.Join(home, "release"))
		match := javaVersion.FindSubmatch(release)
		if err != nil || match == nil {
			continue
		}
		if version, err := strconv.Atoi(string(match[1])); err == nil && version > newest {
			newest, java = version, filepath.Join(home, "bin", "java")
		}
	}
	return java
}
