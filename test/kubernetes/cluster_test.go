package kubernetes

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const root = "../../"

const kubeconfig = `apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: "https://%s", certificate-authority: apiserver.crt}}]
users: [{name: test, user: {token: %q}}]
`

// cluster is a control plane without nodes.
type cluster struct {
	folder, programs, address, token string
	client                           *http.Client
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var problems strings.Builder
	cmd.Stderr = &problems
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, &problems)
	}
	return strings.TrimSpace(string(out))
}

func startCluster(t *testing.T) *cluster {
	c := &cluster{folder: t.TempDir(), address: realkafka.FreeAddress(t), token: rand.Text()}
	c.programs = output(t, exec.Command(root+"scripts/get-kubernetes", "--path"))
	if _, err := os.Stat(c.programs); err != nil {
		t.Fatalf("Helm and Kubernetes are missing: run make setup-deploy: %v", err)
	}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	for name, content := range map[string][]byte{
		"accounts.key": pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}),
		"tokens.csv":   []byte(c.token + ",test,test,system:masters\n"),
		"kubeconfig":   fmt.Appendf(nil, kubeconfig, c.address, c.token),
	} {
		must(t, os.WriteFile(filepath.Join(c.folder, name), content, 0o600))
	}

	etcd, peer := "http://"+realkafka.FreeAddress(t), "http://"+realkafka.FreeAddress(t)
	store := c.serve(t, "etcd", "--unsafe-no-fsync", "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)
	wait.Until(t, "the start of etcd", func() bool { return store.Count("ready to serve client requests") > 0 })
	// The reconciler of endpoints refuses an address on loopback.
	host, port, _ := strings.Cut(c.address, ":")
	server := c.serve(t, "kube-apiserver", "--etcd-servers="+etcd, "--bind-address="+host, "--advertise-address="+host, "--secure-port="+port,
		"--endpoint-reconciler-type=none", "--cert-dir=.", "--token-auth-file=tokens.csv", "--service-cluster-ip-range=10.0.0.0/24",
		"--service-account-issuer=https://"+c.address, "--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key")
	wait.Until(t, "the start of the API server", func() bool { return server.Count("Serving securely") > 0 })
	certificate, err := os.ReadFile(filepath.Join(c.folder, "apiserver.crt"))
	must(t, err)
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(certificate)
	c.client = &http.Client{Timeout: wait.Patience, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trusted}}}
	wait.Until(t, "a ready API server", func() bool { return c.request(http.MethodGet, "/readyz", "", nil) == nil })
	c.serve(t, "kube-controller-manager", "--kubeconfig=kubeconfig", "--secure-port=0", "--leader-elect=false", "--kube-api-qps=500",
		"--controllers=statefulset,deployment,replicaset,job,disruption,serviceaccount,garbagecollector")
	return c
}

// command has none of the user's variables, so that it can reach no other cluster.
func (c *cluster) command(program string, arguments ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(c.programs, program), arguments...)
	cmd.Env = []string{"HOME=" + c.folder, "KUBECONFIG=" + filepath.Join(c.folder, "kubeconfig")}
	return cmd
}

func (c *cluster) serve(t *testing.T, program string, arguments ...string) *process.Process {
	cmd := c.command(program, arguments...)
	cmd.Dir = c.folder
	return process.Run(t, c.folder, program, cmd)
}

// request is for what the test polls, for which kubectl starts too slowly.
func (c *cluster) request(method, path, patch string, result any) error {
	request, err := http.NewRequest(method, "https://"+c.address+path, strings.NewReader(patch))
	if err != nil {
		return err
	}
	request.Header = http.Header{"Authorization": {"Bearer " + c.token}, "Content-Type": {"application/merge-patch+json"}}
	answer, err := c.client.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: %s: %s", method, path, answer.Status, body)
	}
	if err != nil || result == nil {
		return err
	}
	return json.Unmarshal(body, result)
}
