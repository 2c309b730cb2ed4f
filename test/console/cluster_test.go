package console

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/security"
	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/certs"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// cluster is two workers on Kafka, whose admin addresses have TLS, and take tokens and client certificates.
type cluster struct {
	*worker
	authority *certs.Authority
	admins    [2]string
	running   [2]*process.Process
}

func startCluster(t *testing.T) *cluster {
	t.Helper()
	broker, err := realkafka.Start(t.Context(), realkafka.Options{Warm: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = broker.Stop() })
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := realkafka.CreateTopics(t.Context(), client, 2, nil, "payments"); err != nil {
		t.Fatal(err)
	}
	c := &cluster{worker: &worker{t: t, folder: t.TempDir(), broker: broker.Addr()}, authority: certs.NewAuthority(t)}
	c.prepareTill()
	for i := range c.admins {
		c.admins[i] = realkafka.FreeAddress(t)
		c.start(i)
	}
	c.awaitBoth()
	return c
}

func (c *cluster) start(i int) {
	name := fmt.Sprint("worker-", i)
	own := c.authority.Issue(c.t, certs.Request{Name: name, Organization: "admin"})
	c.running[i] = process.Run(c.t, c.folder, name, exec.Command(c.program, "run", "--module", filepath.Join(c.folder, "module.yaml"), "--log-format", "json",
		"--worker-id", name, "--state-dir", filepath.Join(c.folder, name), "--admin-addr", c.admins[i], "--admin-tokens", tokens(c.t).Tokens,
		"--admin-tls-cert", own.CertFile, "--admin-tls-key", own.KeyFile, "--admin-client-ca", c.authority.File))
}

// clientOf has a certificate with a role, and no token.
func (c *cluster) clientOf(role string) *http.Client {
	own := c.authority.Issue(c.t, certs.Request{Name: role + "-person", Organization: role})
	return &http.Client{Timeout: wait.Patience, Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: c.authority.Pool(), Certificates: own.TLS()},
	}, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// awaitBoth waits until each worker says that both run a partition.
func (c *cluster) awaitBoth() {
	c.t.Helper()
	viewer := c.clientOf("view")
	for _, admin := range c.admins {
		wait.Until(c.t, "both workers to run a partition", func() bool {
			answer, err := viewer.Get("https://" + admin + "/workers")
			if err != nil {
				return false
			}
			defer answer.Body.Close()
			page, _ := io.ReadAll(answer.Body)
			const runs = `</td><td data-label="Stage"><span class="status running">`
			return strings.Contains(string(page), "worker-0"+runs) && strings.Contains(string(page), "worker-1"+runs)
		})
	}
}

// post sends a form to both workers, as a load balancer may.
func (c *cluster) post(role string, form url.Values, want int) {
	c.t.Helper()
	for _, admin := range c.admins {
		answer, err := c.clientOf(role).PostForm("https://"+admin+"/change", form)
		if err != nil {
			c.t.Fatal(err)
		}
		page, _ := io.ReadAll(answer.Body)
		answer.Body.Close()
		if answer.StatusCode != want {
			c.t.Fatalf("%s gets %d, want %d: %s", role, answer.StatusCode, want, page)
		}
	}
}

func TestTwoWorkersOnKafkaBehindTheLogIn(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	b := open(t, "https://"+c.admins[0])
	// Chromium does not know the test's authority. The other clients check the certificates.
	if _, err := chromedp.Call(b.ctx, security.SetIgnoreCertificateErrors, security.SetIgnoreCertificateErrorsParams{Ignore: true}); err != nil {
		t.Fatal(err)
	}
	b.do(chromedp.EmulateViewport(1280, 800))
	b.visit("/function?name=shop/cart")
	b.logIn("operate")
	b.press("Pause")
	b.sendUnseen("Do it", 2)
	b.press("Do it")
	b.press("Resume")
	b.awaitPage("/changes", `page.body.textContent.match(/worker-\d/g)?.length === 4`)
	b.hasTexts("[data-label=What]", "operate-person resumed shop/cart,operate-person paused shop/cart")
	b.shoot("changes-of-two-workers")

	b.visit("/message?" + ada)
	b.fill("value", "100")
	form, err := url.ParseQuery(ask(b, chromedp.Evaluate[string](`new URLSearchParams(new FormData(document.querySelector('form.edit'))).toString()`)))
	if err != nil {
		t.Fatal(err)
	}
	c.post("view", form, http.StatusForbidden)
	c.post("operate", form, http.StatusSeeOther)

	for i := range c.running { // They forget every form.
		c.running[i].Kill()
		c.start(i)
	}
	c.awaitBoth()
	b.press("Send")
	b.shows("this form has made its change before, and counts once")
	b.pay("ada", "1")
	b.hasTotal("ada", 101)
}
