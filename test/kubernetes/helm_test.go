package kubernetes

import (
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const (
	chart  = root + "charts/statefun-kafka"
	values = "--values=" + root + "examples/cart-python/values.yaml"
	module = "--set=module=kind: statefun-kafka.v1/http-ingress"

	// identity is what clouds know the workers by.
	identity = "--set=serviceAccount.annotations.role=kafka,podLabels.identity=use"
)

func TestHelm(t *testing.T) {
	c := startCluster(t)
	c.run(t, "install", installAndOperate)
	c.run(t, "interrupted", repeatAnInterruptedInstall)
	c.run(t, "released-cart", upgradeTheReleasedCart)
	c.run(t, "reuse-values", reuseValues)
}

// released returns a folder with the charts and the examples of the previous release.
func released(t *testing.T) string {
	return process.Unpack(t, root, process.Previous, "charts", "examples")
}

// expectIdentity checks the latest topics job, and that the workers' account has outlasted the hooks.
func (n *namespace) expectIdentity(account string) {
	n.t.Helper()
	if got := n.jobAccount.Metadata; got.Name != account || got.Annotations["role"] != "kafka" || n.job.Metadata.Labels["identity"] != "use" {
		n.t.Errorf("the job ran as %+v with the labels %v", got, n.job.Metadata.Labels)
	}
	n.expect("statefulset/cart", "{.spec.template.spec.serviceAccountName}", account)
	n.expect("serviceaccount/"+account, `{.metadata.annotations.role}{.metadata.annotations.helm\.sh/hook}`, "kafka")
}

// installAndOperate follows docs/operate/kubernetes.md.
func installAndOperate(n *namespace) {
	n.helm("install", "cart", chart, values, module, identity, "--set=web.enabled=true,web.tokensSecret=cart-web,networkPolicy.enabled=true")
	n.expectIdentity("cart")
	n.expect("pod/cart-1", "{.spec.enableServiceLinks} {.spec.containers[0].ports[*].name}", "false admin web")
	wait.Until(n.t, "a budget that lets one of two servers go", func() bool {
		return n.kubectl("get", "poddisruptionbudget/cart-functions", "--output=jsonpath={.status.disruptionsAllowed} {.status.expectedPods}") == "1 2"
	})

	n.kubectl("scale", "statefulset/cart", "--replicas=1")
	n.helm("upgrade", "cart", chart, "--reset-then-reuse-values", "--force-conflicts", "--set=serviceAccount.name=renamed")
	n.expectIdentity("renamed")
	n.expect("statefulset/cart", "{.spec.replicas}", "2")

	const size = "{.spec.volumeClaimTemplates[0].spec.resources.requests.storage}"
	n.kubectl("delete", "statefulset/cart", "--cascade=orphan")
	n.helm("upgrade", "cart", chart, "--reset-then-reuse-values", "--set=persistence.size=50Gi")
	n.expect("statefulset/cart", size, "50Gi")
	n.kubectl("delete", "statefulset/cart", "--cascade=orphan")
	n.helm("rollback", "cart")
	n.expect("statefulset/cart", size, "20Gi")

	n.helm("uninstall", "cart")
	n.expect("serviceaccounts,services,configmaps,statefulsets,deployments,jobs", "{.items[*].metadata.name}", "default")
	n.kubectl("apply", "--dry-run=server", "--filename="+root+"deploy/kubernetes/greeter.yaml")
}

// The job hangs because its role is wrong. The account that stays behind must neither block the next install nor keep that role.
func repeatAnInterruptedInstall(n *namespace) {
	helm := n.startHelm("install", "cart", chart, values, module, "--set=serviceAccount.annotations.role=wrong")
	wait.Until(n.t, "the pod of the job", func() bool { return len(n.pendingPods()) > 0 })
	helm.Kill()
	n.kubectl("delete", "secrets", "--selector=owner=helm") // Helm's record of the pending install
	n.startPods()
	n.helm("install", "cart", chart, values, module, identity)
	n.expectIdentity("cart")
}

func upgradeTheReleasedCart(n *namespace) {
	old := released(n.t)
	oldValues := "--values=" + old + "/examples/cart-python/values.yaml"
	n.helm("install", "cart", old+"/charts/statefun-kafka", oldValues, module, identity)
	account := n.kubectl("get", "serviceaccount/cart", "--output=jsonpath={.metadata.uid}")

	const probe = "{..livenessProbe.tcpSocket.port}{..livenessProbe.httpGet.path}"
	if refused := n.startHelm("upgrade", "cart", chart, oldValues, module, identity); refused.Err() == nil || refused.Count("functions.open=true") == 0 {
		n.t.Errorf("the servers would demand a token of workers that have none:\n%s", refused.Tail(10))
	}
	n.helm("upgrade", "cart", chart, oldValues, module, identity, "--set=functions.open=true")
	token := n.kubectl("get", "secret/cart-function-token", "--output=jsonpath={.data.token}")
	n.expectIdentity("cart")
	n.expect("deployment/cart-functions", probe, "/")
	n.helm("upgrade", "cart", chart, values, module, identity, "--set=functions.healthPath=")
	n.expect("deployment/cart-functions", probe, "functions")
	n.expect("secret/cart-function-token", "{.data.token}", token)
	n.helm("rollback", "cart", "1")
	n.expect("deployment/cart-functions", probe, "/")
	// A new account of the same name would have invalidated the tokens of running workers.
	n.expect("serviceaccount/cart", "{.metadata.uid}", account)
}

// With --reuse-values the templates get the defaults of the old chart, and none of the new one.
func reuseValues(n *namespace) {
	n.helm("install", "cart", released(n.t)+"/charts/statefun-kafka", module, identity, "--set=fullnameOverride=cart,networkPolicy.enabled=true")
	n.helm("upgrade", "cart", chart, "--reuse-values")
	n.helm("upgrade", "cart", chart, "--reuse-values",
		"--set=topics.create=true,web.enabled=true,functions.enabled=true,functions.image.repository=cart,functions.image.tag=1")
	n.expectIdentity("cart")
	n.expect("deployment/cart-functions", "{.spec.replicas} {..containerPort}", "2 8000")
	n.expect("service/cart-web", "{.spec.ports[0].port}", "8080")
}
