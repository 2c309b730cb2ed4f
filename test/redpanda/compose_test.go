package redpanda

import (
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/statefun-kafka/statefun-kafka/internal/doctor"
)

const root = "../../"

// service is a service of docker-compose.yml.
type service struct {
	Image            string
	Build            any
	PullPolicy       string `yaml:"pull_policy"`
	Command, Volumes []string
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(root + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func services(t *testing.T) map[string]service {
	t.Helper()
	var file struct{ Services map[string]service }
	if err := yaml.Unmarshal([]byte(read(t, "docker-compose.yml")), &file); err != nil {
		t.Fatal(err)
	}
	return file.Services
}

func TestEachImageIsBuiltOnceAndThenNotPulled(t *testing.T) {
	all, builds := services(t), map[string]int{}
	for _, s := range all {
		if s.Build != nil {
			builds[s.Image]++
		}
	}
	for name, s := range all {
		if own := !strings.Contains(s.Image, "/"); own && (builds[s.Image] != 1 || s.PullPolicy != "never") {
			t.Errorf("%d services build the image %q of %s, whose pull policy is %q", builds[s.Image], s.Image, name, s.PullPolicy)
		}
	}
}

func TestTheDemoTheManualAndDoctorNameOneRelease(t *testing.T) {
	for _, name := range []string{"redpanda", "topics"} {
		if image := services(t)[name].Image; image != "redpandadata/redpanda:v"+doctor.RedpandaRelease {
			t.Errorf("%s runs %s, and doctor recommends %s", name, image, doctor.RedpandaRelease)
		}
	}
	if !strings.Contains(read(t, "examples/cart-python/compose.yaml"), "image: redpandadata/redpanda:v"+doctor.RedpandaRelease+"\n") {
		t.Errorf("the cart does not run on %s", doctor.RedpandaRelease)
	}
	if !strings.Contains(read(t, "docs/operate/kafka.md"), "Use Redpanda "+doctor.RedpandaRelease+" or later") {
		t.Errorf("the manual does not recommend %s", doctor.RedpandaRelease)
	}
}

// After a clone with umask 077, only the owner of a file can read it, and no container runs as root.
func TestTheDemoOwnsTheFilesThatItReads(t *testing.T) {
	for name, s := range services(t) {
		for _, volume := range s.Volumes {
			if strings.HasPrefix(volume, ".") {
				t.Errorf("%s mounts %s from the clone: copy it into the image with --chown", name, volume)
			}
		}
	}
	for file, firstStage := range map[string]string{"Dockerfile": "demo", "deploy/Dockerfile": "prometheus"} {
		_, stages, _ := strings.Cut(read(t, file), " AS "+firstStage+"\n")
		copies := regexp.MustCompile(`(?m)^COPY (--chown=\d+ )?(\S+)`).FindAllStringSubmatch(stages, -1)
		if len(copies) == 0 {
			t.Errorf("%s copies no file of the demo", file)
		}
		for _, found := range copies {
			if _, err := os.Stat(path.Join(root, path.Dir(file), found[2])); err != nil || found[1] == "" {
				t.Errorf("%s: %s lacks --chown, or its source (%v)", file, found[0], err)
			}
		}
	}
}
