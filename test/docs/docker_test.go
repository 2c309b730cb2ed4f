package docs

import (
	"encoding/json"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// docker runs what a Dockerfile and a Compose file would run in containers, as processes on free ports of the loopback address. The
// development broker stands in for Redpanda, this checkout's program for the worker's image, and a new virtual environment for Python's image.
type docker struct {
	*reader
	directory  string // in which commands are typed
	images     map[string]*image
	containers map[string]*container // by service
	web        map[string]string     // the free address that stands for a published port of web clients
}

type image struct {
	folder                      string // the working directory, with the programs in bin
	entrypoint, command, health []string
	environment                 []string
}

type composeService struct {
	Image                   string
	Command, Volumes, Ports []string
	Environment             map[string]string
	Healthcheck             struct{ Test []string }
	GracePeriod             string                                `yaml:"stop_grace_period"`
	DependsOn               map[string]struct{ Condition string } `yaml:"depends_on"`
}

type container struct {
	service composeService
	image   *image
	local   *strings.Replacer // makes the container's addresses and paths those of this machine
	process *process.Process
}

func newDocker(r *reader, directory string) *docker {
	return &docker{reader: r, directory: directory, images: map[string]*image{}, containers: map[string]*container{}, web: map[string]string{}}
}

// play knows only the forms that the manual uses.
func (d *docker) play(arguments string) {
	d.t.Helper()
	switch words := shell(arguments)[0].words; {
	case arguments == "build -t statefun-kafka .\n":
		d.images[words[2]] = &image{folder: d.folder, entrypoint: []string{"statefun-kafka"}}
	case strings.HasPrefix(arguments, "build -t "):
		d.images[words[2]] = d.build(filepath.Join(d.directory, words[3]))
	case strings.HasPrefix(arguments, "compose up --wait --force-recreate --no-deps "):
		d.stop(words[5])
		d.up(words[5])
	case strings.HasPrefix(arguments, "compose up --wait "):
		for _, name := range words[3:] {
			d.up(name)
		}
	case strings.HasPrefix(arguments, "compose run --rm "):
		c := d.create(words[3])
		d.finish(c.command(slices.Concat(c.image.entrypoint, words[4:])))
	case strings.HasPrefix(arguments, "compose exec "):
		d.finish(d.containers[words[2]].command(words[3:]))
	case arguments == "compose down --volumes\n":
		for name := range d.containers {
			d.stop(name)
		}
	default:
		d.t.Fatalf("the test cannot play docker %s", arguments)
	}
}

// finish runs a command that must succeed.
func (d *docker) finish(cmd *exec.Cmd) {
	d.t.Helper()
	log := filepath.Join(d.t.TempDir(), "log")
	p, err := process.Start(cmd.String(), log, cmd)
	d.must(err)
	if !p.AwaitEnd() {
		p.Kill()
		d.t.Fatalf("%s does not end:\n%s", cmd, p.Tail(20))
	}
	d.printed = d.read(log)
	d.t.Logf("$ %s\n%s", cmd, d.printed)
	d.must(p.Err())
}

// build follows the Dockerfile of a Python program. Pip takes other packages from a folder.
func (d *docker) build(from string) *image {
	d.t.Helper()
	wheels, err := sdks.Wheels(d.t.Context())
	d.must(err)
	made := &image{folder: d.t.TempDir()}
	script := []string{"python3 -m venv .", `PATH="$PWD/bin:$PATH"`}
	for line := range strings.Lines(strings.ReplaceAll(d.read(filepath.Join(from, "Dockerfile")), "\\\n", "")) {
		switch instruction, rest, _ := strings.Cut(strings.TrimSpace(line), " "); instruction {
		case "#", "FROM", "WORKDIR", "USER":
		case "ENV":
			made.environment = append(made.environment, rest)
		case "COPY":
			script = append(script, "cp -R '"+from+"'/"+strings.TrimPrefix(rest, "--chown=10001 "))
		case "RUN":
			script = append(script, rest)
		case "HEALTHCHECK":
			_, check, _ := strings.Cut(rest, " CMD ")
			d.must(json.Unmarshal([]byte(check), &made.health))
		case "CMD":
			d.must(json.Unmarshal([]byte(rest), &made.command))
		default:
			d.t.Fatalf("the test cannot play %s", line)
		}
	}
	cmd := exec.CommandContext(d.t.Context(), "sh", "-ec", strings.Join(script, "\n"))
	cmd.Dir, cmd.Env = made.folder, append(os.Environ(), "PYTHONPATH=", "PIP_NO_INDEX=1", "PIP_FIND_LINKS="+wheels)
	if out, err := cmd.CombinedOutput(); err != nil {
		d.t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return made
}

// service reads a service of the Compose file, with the variable of .env.
func (d *docker) service(name string) composeService {
	d.t.Helper()
	variable, value, _ := strings.Cut(strings.TrimSpace(d.read(filepath.Join(d.directory, ".env"))), "=")
	text := os.Expand(d.read(filepath.Join(d.directory, "compose.yaml")), func(placeholder string) string {
		if !strings.HasPrefix(placeholder, variable+":?") {
			d.t.Fatalf(".env has no value for ${%s}", placeholder)
		}
		return "'" + value + "'"
	})
	var file struct{ Services map[string]composeService }
	d.must(yaml.Unmarshal([]byte(text), &file))
	return file.Services[name]
}

func (d *docker) create(name string) *container {
	d.t.Helper()
	s := d.service(name)
	if d.images[s.Image] == nil {
		d.t.Fatalf("the image %q of the service %s was not built", s.Image, name)
	}
	for other, on := range s.DependsOn {
		if on.Condition == "service_completed_successfully" {
			c := d.create(other)
			d.finish(c.command(c.service.Command))
		}
	}
	_, port, _ := net.SplitHostPort(d.functions)
	web := realkafka.FreeAddress(d.t)
	for _, mapping := range s.Ports {
		if published, ok := strings.CutSuffix(mapping, ":8080"); ok {
			d.web[published] = web
		}
	}
	pairs := []string{
		"redpanda:9092", d.ports.Replace("kafka:9092"), "cart-functions:8000", d.functions, "127.0.0.1:8000", d.functions, "port=8000", "port=" + port,
		"0.0.0.0:9090", realkafka.FreeAddress(d.t), "0.0.0.0:8080", web, "0.0.0.0", "127.0.0.1",
	}
	files := map[string]string{}
	for _, volume := range s.Volumes {
		parts := strings.Split(volume, ":")
		path := filepath.Join(d.folder, "volumes", parts[0])
		if strings.HasPrefix(volume, "./") {
			path = filepath.Join(d.t.TempDir(), parts[0])
			files[path] = d.readAsAnotherUser(filepath.Join(d.directory, parts[0]))
		} else {
			d.must(os.MkdirAll(path, 0o700))
		}
		if parts[1] == "/var/lib/statefun-kafka" { // the worker's image has its state folder there
			s.Environment["STATEFUN_STATE_DIR"] = parts[1] + "/state"
		}
		pairs = append(pairs, parts[1], path)
	}
	local := strings.NewReplacer(pairs...)
	for path, text := range files {
		d.writeAt(path, local.Replace(text))
	}
	return &container{service: s, image: d.images[s.Image], local: local}
}

func (d *docker) readAsAnotherUser(path string) string {
	d.t.Helper()
	info, err := os.Stat(path)
	d.must(err)
	if info.Mode()&0o004 == 0 {
		d.t.Fatalf("the user of a container cannot read %s, whose mode is %s", path, info.Mode())
	}
	return d.read(path)
}

func (c *container) command(words []string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(c.image.folder, "bin", words[0]))
	for _, word := range words[1:] {
		cmd.Args = append(cmd.Args, c.local.Replace(word))
	}
	cmd.Dir, cmd.Env = c.image.folder, []string{"HOME=" + c.image.folder, "STATEFUN_TIMEOUT=" + wait.Patience.String()}
	cmd.Env = append(cmd.Env, c.image.environment...)
	for name, value := range c.service.Environment {
		cmd.Env = append(cmd.Env, name+"="+c.local.Replace(value))
	}
	return cmd
}

// up starts a service, or replaces its container if the image is new, and waits for its health check.
func (d *docker) up(name string) {
	d.t.Helper()
	if slices.Contains(d.service(name).Command, "--advertise-kafka-addr="+name+":9092") {
		d.enter("statefun-kafka broker")
		return
	}
	c := d.create(name)
	if old := d.containers[name]; old != nil {
		if old.image == c.image {
			return
		}
		d.stop(name)
	}
	words, health := c.image.command, c.image.health
	if c.service.Command != nil {
		words = c.service.Command
	}
	if c.service.Healthcheck.Test != nil {
		health = c.service.Healthcheck.Test[1:]
	}
	p, err := process.Start(name, filepath.Join(d.t.TempDir(), "log"), c.command(slices.Concat(c.image.entrypoint, words)))
	d.must(err)
	d.t.Cleanup(p.Kill)
	c.process, d.containers[name] = p, c
	healthy := false
	d.await(p, &command{words: words}, func() bool {
		healthy = healthy || c.command(health).Run() == nil // a rebalance may end the readiness again
		return healthy
	})
}

// stop expects a clean end, and a grace period in which Docker would not cut the drain short.
func (d *docker) stop(name string) {
	d.t.Helper()
	c := d.containers[name]
	delete(d.containers, name)
	drain, err := time.ParseDuration(c.service.Environment["STATEFUN_DRAIN"])
	d.must(err)
	if grace, err := time.ParseDuration(c.service.GracePeriod); err != nil || grace < drain+5*time.Second {
		d.t.Errorf("%s drains for %s, and has a grace period of %q", name, drain, c.service.GracePeriod)
	}
	d.must(c.process.Signal(syscall.SIGTERM))
	if !c.process.AwaitEnd() || c.process.Err() != nil {
		d.t.Fatalf("%s does not stop cleanly:\n%s", name, c.process.Tail(20))
	}
}
