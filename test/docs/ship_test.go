package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const shipPage = "docs/start/ship.md"

func TestANewcomerShipsAfterFewWords(t *testing.T) {
	t.Parallel()
	const limit = 3500
	words := 0
	for _, file := range []string{"README.md", "docs/start/quickstart.md", shipPage} {
		text, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		words += len(strings.Fields(string(text)))
		if file != shipPage && !linked(find(t, file))[shipPage] {
			t.Errorf("%s does not link to %s", file, shipPage)
		}
	}
	if words > limit {
		t.Errorf("the README, the quickstart and %s have %d words, and may have %d", shipPage, words, limit)
	}
}

// TestSlowTheCartIsShippedAsWritten follows the page up to Kubernetes, whose part test/chart checks.
func TestSlowTheCartIsShippedAsWritten(t *testing.T) {
	t.Parallel()
	p, r := find(t, shipPage), newReader(t)
	r.activate()
	for _, file := range tracked(t, "Dockerfile", "python", "charts", "examples/cart-python") {
		r.writeAt(filepath.Join(r.folder, "clone", file), r.read(filepath.Join(root, file)))
	}
	r.copy("examples/cart-python/cart.py", "cart/cart.py")
	r.copy("examples/cart-python/test_cart.py", "cart/test_cart.py")
	d := newDocker(r, filepath.Join(r.folder, "clone"))
	for _, title := range []string{"Build the images", "Generate the module and a token", "Create the topics, and check the cluster", "Start two workers"} {
		d.followSection(p, "## "+title)
	}
	d.typeLines("docker compose exec worker-1 statefun-kafka workers")
	r.compare("worker-2")
	d.typeLines("pytest > tested\n") // the copied files must not disturb the test of the quickstart
	r.change("cart/cart.py", "In your cart", "Still in your cart")
	r.change("cart/cart.py", "ctx.state.names.append(name)", `ctx.state.names.append(name); print("adding", name)`)
	d.followSection(p, "## Update it")
	if d.containers["cart-functions"].process.Count("adding milk") == 0 {
		t.Error("the log of the running server lacks what the function has printed")
	}
	r.change("cart/cart.py", `topic="items"`, `topic="items", read=["names"]`)
	d.followSection(p, "## Open it to web clients")
}

func (r *reader) read(path string) string {
	r.t.Helper()
	text, err := os.ReadFile(path)
	r.must(err)
	return string(text)
}

func (r *reader) writeAt(path, text string) {
	r.t.Helper()
	r.must(os.MkdirAll(filepath.Dir(path), 0o755))
	r.must(os.WriteFile(path, []byte(text), 0o644))
}

func (d *docker) followSection(p *page, title string) {
	d.t.Helper()
	for _, b := range section(d.t, p, title) {
		switch b.language {
		case "sh":
			d.typeLines(b.text)
		case "text":
			d.compare(b.text)
		}
	}
}

// typeLines plays the commands of Docker, and gives the lines between them to a shell.
func (d *docker) typeLines(text string) {
	d.t.Helper()
	var script []string
	flush := func() {
		if len(script) == 0 {
			return
		}
		lines, directory := strings.Join(script, ""), filepath.Join(d.t.TempDir(), "directory")
		for published, address := range d.web {
			lines = strings.ReplaceAll(lines, published, address)
		}
		// The page must also work for a user whose new files are private.
		cmd := exec.Command("sh", "-ec", "umask 077\nPATH='"+d.scripts+"':$PATH\n"+lines+"pwd > '"+directory+"'")
		cmd.Dir, cmd.Env = d.directory, d.environment
		d.finish(cmd)
		d.directory, script = strings.TrimSpace(d.read(directory)), nil
	}
	for line := range strings.Lines(text) {
		if arguments, ok := strings.CutPrefix(line, "docker "); ok {
			flush()
			d.play(arguments)
		} else {
			script = append(script, line)
		}
	}
	flush()
}
