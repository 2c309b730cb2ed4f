package main

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/armor"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/validate"
)

// patience is for machines that do a lot at once.
const patience = 2 * time.Minute

// TestRelease makes what a release has for this machine, and uses it as people do who download it.
func TestRelease(t *testing.T) {
	ctx := t.Context()
	s, err := readSource(ctx, "..", "v1.2.3")
	if err != nil {
		t.Fatal(err)
	}
	// pip takes what it needs from the folder that the set-up has filled.
	links, err := command(ctx, "..", nil, "go", "run", "./test/harness/sdks/setup", "-wheels")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PIP_NO_INDEX", "1")
	t.Setenv("PIP_FIND_LINKS", (&url.URL{Scheme: "file", Path: links}).String()) // a space would part two links
	work := t.TempDir()
	// Built like the programs of the other tests, so that only the linker has to work. A release is compiled without cgo.
	binaries := []binary{{runtime.GOOS, runtime.GOARCH, filepath.Join(work, "statefun-kafka")}}
	if _, err := command(ctx, "..", nil, "go", "build", "-ldflags", "-s -w -X main.version=v1.2.3", "-o", binaries[0].path, "./cmd/statefun-kafka"); err != nil {
		t.Fatal(err)
	}
	if runtime.GOOS != "linux" { // packages and images are for Linux, whatever is in them here
		binaries = append(binaries, binary{"linux", runtime.GOARCH, binaries[0].path})
	}
	// The pages stand in for the site, which takes long to build and has its test in test/console.
	if err := os.CopyFS(siteFolder(work), os.DirFS("../docs")); err != nil {
		t.Fatal(err)
	}
	out, again := filepath.Join(work, "out"), filepath.Join(work, "again")
	for _, folder := range []string{out, again} {
		if err := s.assemble(ctx, order{out: folder}, work, binaries); err != nil {
			t.Fatal(err)
		}
	}
	if first, second := read(t, out, checksumFile), read(t, again, checksumFile); first != second {
		t.Errorf("two releases of one source differ:\n%s\n%s", first, second)
	}
	program := read(t, binaries[0].path)

	t.Run("archive", func(t *testing.T) {
		name := "statefun-kafka_1.2.3_" + runtime.GOOS + "_" + runtime.GOARCH
		folder := t.TempDir()
		unpack(t, gunzip(t, read(t, out, name+".tar.gz")), folder)
		greet(ctx, t, filepath.Join(folder, name))
	})
	t.Run("wheel", func(t *testing.T) {
		wheels, err := filepath.Glob(filepath.Join(out, "statefun_kafka-1.2.3-py3-none-*.whl"))
		if err != nil || len(wheels) != 2 {
			t.Fatalf("there are the wheels %q, want one for this machine and one for all others: %v", wheels, err)
		}
		slices.Sort(wheels) // that for all others is first: any
		folder := t.TempDir()
		python, err := pythonWith(ctx, folder, wheels[1])
		if err != nil {
			t.Fatal(err)
		}
		version, err := command(ctx, folder, nil, filepath.Join(folder, "bin", "statefun-kafka"), "version")
		if err != nil || !strings.HasPrefix(version, "statefun-kafka v1.2.3 ") {
			t.Errorf("the command says %q: %v", version, err)
		}
		functions := "import statefun_kafka as sf\napp = sf.App('shop')\n@app.function(topic='in')\nasync def cart(ctx: sf.Context, message: str) -> None: ...\n"
		if err := os.WriteFile(filepath.Join(folder, "cart.py"), []byte(functions), 0o644); err != nil {
			t.Fatal(err)
		}
		module, err := command(ctx, folder, nil, python, "-m", "statefun_kafka", "module", "cart.py")
		if err != nil || !strings.Contains(module, "targets: [shop/cart]") {
			t.Errorf("the module of the functions is %q: %v", module, err)
		}
	})
	t.Run("deb", func(t *testing.T) {
		parts := membersOf(t, read(t, out, "statefun-kafka_1.2.3_"+runtime.GOARCH+".deb"))
		folder := t.TempDir()
		unpack(t, gunzip(t, parts["data.tar.gz"]), folder)
		unpack(t, gunzip(t, parts["control.tar.gz"]), filepath.Join(folder, "control"))
		if read(t, folder, "usr/bin/statefun-kafka") != program {
			t.Error("the program in the package is another one")
		}
		if text := read(t, folder, "control/control"); !strings.Contains(text, "\nVersion: 1.2.3\n") {
			t.Errorf("the package's version: %s", text)
		}
		if text := read(t, folder, "control/conffiles"); text != "/etc/statefun-kafka/environment\n" {
			t.Errorf("files that the administrator may change: %q", text)
		}
	})
	t.Run("rpm", func(t *testing.T) {
		if _, err := exec.LookPath("rpm"); err != nil {
			t.Log("rpm is not installed, so nobody reads the package")
			return
		}
		arch := map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[runtime.GOARCH]
		text, err := command(ctx, out, nil, "rpm", "-qlp", "--scripts", "statefun-kafka-1.2.3-1."+arch+".rpm")
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"/usr/bin/statefun-kafka\n", "/var/lib/statefun-kafka", "useradd --system", "try-restart"} {
			if !strings.Contains(text, want) {
				t.Errorf("the package lacks %q:\n%s", want, text)
			}
		}
	})
	t.Run("manual", func(t *testing.T) {
		const name = "statefun-kafka_1.2.3_manual"
		folder := t.TempDir()
		unpack(t, gunzip(t, read(t, out, name+".tar.gz")), folder)
		if read(t, folder, name, "write/state.md") != read(t, "../docs/write/state.md") {
			t.Error("a page in the archive is another one")
		}
	})
	t.Run("chart", func(t *testing.T) {
		folder := t.TempDir()
		unpack(t, gunzip(t, read(t, out, "statefun-kafka-1.2.3.tgz")), folder)
		if text := read(t, folder, "statefun-kafka/Chart.yaml"); !strings.Contains(text, "\nversion: \"1.2.3\"\nappVersion: \"1.2.3\"\n") {
			t.Errorf("the chart's versions: %s", text)
		}
	})
	t.Run("image", func(t *testing.T) {
		folder := t.TempDir()
		unpack(t, read(t, out, "statefun-kafka_1.2.3_image.tar"), filepath.Join(folder, "layout"))
		image := onlyImage(t, filepath.Join(folder, "layout"))
		config, err := image.ConfigFile()
		if err != nil {
			t.Fatal(err)
		}
		if config.Config.User != "10001:10001" || config.Architecture != runtime.GOARCH {
			t.Errorf("user %s, architecture %s", config.Config.User, config.Architecture)
		}
		files := mutate.Extract(image)
		defer files.Close()
		content, err := io.ReadAll(files)
		if err != nil {
			t.Fatal(err)
		}
		unpack(t, string(content), filepath.Join(folder, "root"))
		if read(t, folder, "root/usr/local/bin/statefun-kafka") != program {
			t.Error("the program in the image is another one")
		}
		if n := strings.Count(read(t, folder, "root/etc/ssl/certs/ca-certificates.crt"), "BEGIN CERTIFICATE"); n < 50 {
			t.Errorf("%d certificate authorities", n)
		}
	})
}

// greet runs the greeter with the program in a folder: a name goes in, and its greeting comes out.
func greet(ctx context.Context, t *testing.T, folder string) {
	program, module := filepath.Join(folder, "statefun-kafka"), filepath.Join(folder, "examples", "module.yaml")
	if version, err := command(ctx, folder, nil, program, "version"); err != nil || !strings.HasPrefix(version, "statefun-kafka v1.2.3 (") {
		t.Errorf("version: %q, %v", version, err)
	}
	greeter := filepath.Join(t.TempDir(), "greeter")
	if _, err := command(ctx, "..", nil, "go", "build", "-o", greeter, "./examples/greeter-official"); err != nil {
		t.Fatal(err)
	}
	function := serve(ctx, t, "listening=", nil, greeter, "--addr", "127.0.0.1:0")
	env := []string{"GREETER_URL=http://" + function + "/statefun", "XDG_CACHE_HOME=" + t.TempDir()} // for the note that a killed dev leaves
	broker := serve(ctx, t, "broker=", env, program, "dev", "--module", module, "--broker-addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0", "--log-format", "text",
		"--state-dir", filepath.Join(t.TempDir(), "state"))
	if _, err := command(ctx, folder, env, program, "send", "--module", module, "--brokers", broker, "Ada=Ada"); err != nil {
		t.Fatal(err)
	}
	greeting, err := command(ctx, folder, env, program, "tail", "--module", module, "--brokers", broker, "--topic", "greetings", "--from-start", "--max", "1", "--timeout", "1m")
	if err != nil || !strings.Contains(greeting, "Hello Ada") {
		t.Errorf("greeting %q, %v", greeting, err)
	}
}

// serve starts a program, which ends with the test, and returns the address that it logs behind the key.
func serve(ctx context.Context, t *testing.T, key string, env []string, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(os.Environ(), env...)
	log, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	address, ended := make(chan string, 1), make(chan struct{})
	go func() {
		defer close(ended)
		for lines := bufio.NewScanner(log); lines.Scan(); {
			if _, rest, found := strings.Cut(lines.Text(), key); found {
				word, _, _ := strings.Cut(rest, " ")
				select {
				case address <- word:
				default:
				}
			}
		}
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		<-ended
		_ = cmd.Wait()
	})
	select {
	case a := <-address:
		return a
	case <-ended:
		t.Fatalf("%s ended", program)
	case <-time.After(patience):
		t.Fatalf("%s did not log %s", program, key)
	}
	return ""
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func gunzip(t *testing.T, content string) string {
	t.Helper()
	r, err := gzip.NewReader(strings.NewReader(content))
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func unpack(t *testing.T, content, folder string) {
	t.Helper()
	for r := tar.NewReader(strings.NewReader(content)); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(folder, filepath.FromSlash(h.Name))
		if h.Typeflag == tar.TypeDir {
			err = os.MkdirAll(path, 0o755)
		} else {
			text, _ := io.ReadAll(r)
			err = errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, text, os.FileMode(h.Mode).Perm()))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// membersOf are the files of an ar archive.
func membersOf(t *testing.T, content string) map[string]string {
	t.Helper()
	rest, ok := strings.CutPrefix(content, "!<arch>\n")
	if !ok {
		t.Fatal("no ar archive")
	}
	members := map[string]string{}
	for len(rest) >= 60 {
		size := 0
		for _, digit := range strings.TrimSpace(rest[48:58]) {
			size = size*10 + int(digit-'0')
		}
		members[strings.TrimSpace(rest[:16])] = rest[60 : 60+size]
		rest = rest[60+size+size%2:]
	}
	return members
}

// onlyImage is the image of a layout for one platform.
func onlyImage(t *testing.T, folder string) v1.Image {
	t.Helper()
	index, err := layout.ImageIndexFromPath(folder)
	if err != nil {
		t.Fatal(err)
	}
	if err := validate.Index(index); err != nil {
		t.Error(err)
	}
	list, err := index.IndexManifest()
	if err != nil {
		t.Fatal(err)
	}
	platforms, err := index.ImageIndex(list.Manifests[0].Digest)
	if err != nil {
		t.Fatal(err)
	}
	if list, err = platforms.IndexManifest(); err != nil {
		t.Fatal(err)
	}
	image, err := platforms.Image(list.Manifests[0].Digest)
	if err != nil {
		t.Fatal(err)
	}
	return image
}

// TestASignatureIsCheckedWithThePublicKey signs with a key that has a password, as people keep them.
func TestASignatureIsCheckedWithThePublicKey(t *testing.T) {
	entity, err := openpgp.NewEntity("Release", "", "release@example.com", nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := entity.EncryptPrivateKeys([]byte("secret"), nil); err != nil {
		t.Fatal(err)
	}
	var private bytes.Buffer
	w, err := armor.Encode(&private, openpgp.PrivateKeyType, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(entity.SerializePrivateWithoutSigning(w, nil), w.Close()); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "key.asc")
	if err := os.WriteFile(path, private.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}

	signature, public, err := sign([]byte("checksums"), path, "secret")
	if err != nil {
		t.Fatal(err)
	}
	keys, err := openpgp.ReadArmoredKeyRing(bytes.NewReader(public))
	if err != nil {
		t.Fatal(err)
	}
	if keys[0].PrivateKey != nil {
		t.Error("the private key would be published")
	}
	for text, good := range map[string]bool{"checksums": true, "others": false} {
		_, err := openpgp.CheckArmoredDetachedSignature(keys, strings.NewReader(text), bytes.NewReader(signature), nil)
		if good != (err == nil) {
			t.Errorf("signature of %q: %v", text, err)
		}
	}
	if _, _, err := sign([]byte("checksums"), path, "wrong"); err == nil || !strings.Contains(err.Error(), "SIGNING_PASSWORD") {
		t.Errorf("a wrong password: %v", err)
	}
}

func TestVersions(t *testing.T) {
	for version, inPackage := range map[string]string{
		"v1.2.3":      "1.2.3",
		"v1.2.3-rc.1": "1.2.3~rc.1",
		"v1.2.3-dev.20261230224500+1.g1234567.changed": "1.2.3~dev.20261230224500+1.g1234567.changed",
	} {
		if s := (source{version: version}); s.packageVersion() != inPackage || !semantic.MatchString(version) {
			t.Errorf("%s is %s in a package", version, s.packageVersion())
		}
	}
	number := strings.Fields(read(t, "../python/VERSION"))[0]
	if s, err := readSource(t.Context(), "..", ""); err != nil || !strings.HasPrefix(s.number(), number) {
		t.Errorf("the sources are %+v, want the version %s: %v", s, number, err)
	}
	if _, err := readSource(t.Context(), "..", "1.2"); err == nil || !strings.Contains(err.Error(), "want one like v1.2.3") {
		t.Errorf("a version that is none: %v", err)
	}
}

func TestNotesAreThePartOfTheVersion(t *testing.T) {
	const text = "# Changelog\n\n## Unreleased\n\nnew\n\n## 1.2.3 · 2026-12-21\n\n### Fixed\n\n- a\n\n## 1.2.2\n\nold\n"
	for name, want := range map[string]string{"Unreleased": "new", "1.2.3": "### Fixed\n\n- a", "1.2.2": "old", "1.2": ""} {
		if got := section(text, name); got != want {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestFilesAreSorted(t *testing.T) {
	var names []string
	content, err := tarred([]file{{path: "b/c"}, {path: "a"}}, time.Unix(0, 0), "")
	if err != nil {
		t.Fatal(err)
	}
	for r := tar.NewReader(bytes.NewReader(content)); ; {
		h, err := r.Next()
		if err != nil {
			break
		}
		names = append(names, h.Name)
	}
	if want := []string{"a", "b/", "b/c"}; !slices.Equal(names, want) {
		t.Errorf("%v, want %v", names, want)
	}
}
