package kubernetes

import (
	"net/http"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// namespace is the part of the cluster that one test has.
type namespace struct {
	*cluster
	t    *testing.T
	name string

	started         int    // the number of pods
	job, jobAccount object // the latest pod of the topics job, and its account while it ran
}

// object has what the tests read of pods and accounts.
type object struct {
	Metadata struct {
		Name, UID           string
		Labels, Annotations map[string]string
	}
	Spec struct{ ServiceAccountName, RestartPolicy string }
}

// run gives a test a namespace that admits only pods of the security standard "restricted".
func (c *cluster) run(t *testing.T, name string, test func(*namespace)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		n := &namespace{cluster: c, t: t, name: name}
		n.kubectl("create", "namespace", name)
		n.kubectl("label", "namespace", name, "pod-security.kubernetes.io/enforce=restricted")
		defer func() {
			if t.Failed() {
				t.Log(n.kubectl("get", "events"))
			}
		}()
		test(n)
	})
}

func (n *namespace) path(rest string) string { return "/api/v1/namespaces/" + n.name + "/" + rest }

func (n *namespace) kubectl(arguments ...string) string {
	n.t.Helper()
	return output(n.t, n.command("kubectl", append(arguments, "--namespace="+n.name)...))
}

// expect compares fields of an object, which a JSONPath template selects.
func (n *namespace) expect(name, fields, want string) {
	n.t.Helper()
	if got := n.kubectl("get", name, "--output=jsonpath="+fields); got != want {
		n.t.Errorf("%s of %s is %q, want %q", fields, name, got, want)
	}
}

func (n *namespace) startHelm(arguments ...string) *process.Process {
	return process.Run(n.t, n.t.TempDir(), "helm-"+arguments[0], n.command("helm", append(arguments, "--namespace="+n.name, "--wait")...))
}

// helm runs a command that must succeed, and plays the kubelet meanwhile.
func (n *namespace) helm(arguments ...string) {
	n.t.Helper()
	helm := n.startHelm(arguments...)
	wait.WithProgress(n.t, "the end of helm "+arguments[0], func() (int, bool) {
		n.startPods()
		time.Sleep(50 * time.Millisecond) // each look costs the API server a list
		return n.started, helm.Ended()
	})
	must(n.t, helm.Err())
}

func (n *namespace) pendingPods() []object {
	var list struct{ Items []object }
	must(n.t, n.request(http.MethodGet, n.path("pods?fieldSelector=status.phase=Pending"), "", &list))
	return list.Items
}

func (n *namespace) startPods() {
	for _, pod := range n.pendingPods() {
		var account object
		if n.request(http.MethodGet, n.path("serviceaccounts/"+pod.Spec.ServiceAccountName), "", &account) != nil {
			continue // a kubelet would get no token for the pod
		}
		status := `{"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}`
		if pod.Spec.RestartPolicy == "Never" {
			n.job, n.jobAccount, status = pod, account, `{"status": {"phase": "Succeeded"}}`
		}
		// A controller may have deleted the pod since the list.
		if n.request(http.MethodPatch, n.path("pods/"+pod.Metadata.Name+"/status"), status, nil) == nil {
			n.started++
		}
	}
}
