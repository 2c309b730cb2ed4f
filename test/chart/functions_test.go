package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v3/pkg/chartutil"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	policy "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/labels"
)

const withFunctions = "functions.enabled=true,functions.image.repository=greeter,functions.image.tag=1"

func objectOf[T any](t *testing.T, objects map[string]object, name string) *T {
	t.Helper()
	typed, ok := objects[name].typed.(*T)
	if !ok {
		t.Fatalf("the chart writes no %s", name)
	}
	return typed
}

func selects(selector map[string]string, pod *core.PodTemplateSpec) bool {
	return labels.SelectorFromSet(selector).Matches(labels.Set(pod.Labels))
}

func TestTheValuesOfTheCartFitItsPage(t *testing.T) {
	values, err := chartutil.ReadValuesFile(filepath.Join(root, "examples/cart-python/values.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	values["module"] = "kind: example\n"
	documents, err := render(folder, "cart", values, true)
	if err != nil {
		t.Fatal(err)
	}
	objects := decodeAll(t, documents)
	set, service := objectOf[apps.StatefulSet](t, objects, "StatefulSet/cart"), objectOf[core.Service](t, objects, "Service/cart-functions")
	worker, server := &set.Spec.Template, &objectOf[apps.Deployment](t, objects, "Deployment/cart-functions").Spec.Template
	fits(t, server.Spec, nil)
	if !selects(service.Spec.Selector, server) || selects(service.Spec.Selector, worker) || selects(set.Spec.Selector.MatchLabels, server) {
		t.Errorf("the selectors do not tell the workers %v from the functions %v", worker.Labels, server.Labels)
	}
	if probe := server.Spec.Containers[0].LivenessProbe; probe == nil || probe.HTTPGet == nil || probe.HTTPGet.Path != "/" {
		t.Errorf("the liveness probe %v is not the health check of the cart's image", probe)
	}
	page, err := os.ReadFile(filepath.Join(root, "docs/start/ship.md"))
	if err != nil {
		t.Fatal(err)
	}
	tokens := slices.IndexFunc(worker.Spec.Volumes, func(v core.Volume) bool { return v.Name == "admin-tokens" })
	if tokens < 0 {
		t.Fatal("the workers have no tokens")
	}
	secret := worker.Spec.Volumes[tokens].Secret
	for _, want := range []string{
		fmt.Sprintf("--url http://%s:%d/ ", service.Name, service.Spec.Ports[0].Port),
		fmt.Sprintf(`"--port=%d"`, server.Spec.Containers[0].Ports[0].ContainerPort),
		"docker push " + worker.Spec.Containers[0].Image + "\n",
		"docker push " + server.Spec.Containers[0].Image + "\n",
		"kubectl create secret generic " + secret.SecretName + " --from-file=" + secret.Items[0].Key + "\n",
		"kubectl exec " + set.Name + "-0 -- statefun-kafka doctor " + strings.Replace(worker.Spec.Containers[0].Args[1], "=", " ", 1),
	} {
		if !strings.Contains(string(page), want) {
			t.Errorf("docs/start/ship.md lacks %q", want)
		}
	}
}

func TestTheFunctionsDrainAsLongAsTheWorkers(t *testing.T) {
	for set, want := range map[string]string{"drain=": " 15", "drain=0s": "0s 15", "drain=2m": "120s 127", "module=drain: 90 seconds": "90s 97"} {
		pod := objectOf[apps.Deployment](t, install(t, withFunctions, set), "Deployment/greeter-statefun-kafka-functions").Spec.Template.Spec
		if got := fmt.Sprintf("%s %d", variables(pod.Containers[0])["STATEFUN_DRAIN"].Value, *pod.TerminationGracePeriodSeconds); got != want {
			t.Errorf("with %s, the drain and the grace period are %q, want %q", set, got, want)
		}
	}
}

func TestTheFunctionsFitEachCombination(t *testing.T) {
	for name, set := range combinations {
		t.Run(name, func(t *testing.T) {
			objects := install(t, append([]string{withFunctions, "functions.extraEnv[0].name=A"}, set...)...)
			fits(t, objectOf[apps.Deployment](t, objects, "Deployment/greeter-statefun-kafka-functions").Spec.Template.Spec, nil)
		})
	}
}

func TestNetworkPoliciesLetWorkersCallTheFunctions(t *testing.T) {
	objects := install(t, withFunctions, "networkPolicy.enabled=true", "networkPolicy.egress[0].ports[0].port=9092")
	server := &objectOf[apps.Deployment](t, objects, "Deployment/greeter-statefun-kafka-functions").Spec.Template
	out := objectOf[networking.NetworkPolicy](t, objects, "NetworkPolicy/greeter-statefun-kafka").Spec.Egress
	if !slices.ContainsFunc(out, func(r networking.NetworkPolicyEgressRule) bool {
		return len(r.To) > 0 && selects(r.To[0].PodSelector.MatchLabels, server)
	}) {
		t.Errorf("the workers may not connect to the functions: %v", out)
	}
	in := objectOf[networking.NetworkPolicy](t, objects, "NetworkPolicy/greeter-statefun-kafka-functions").Spec
	if !selects(in.PodSelector.MatchLabels, server) || !selects(in.Ingress[0].From[0].PodSelector.MatchLabels, &workers(t, objects).Spec.Template) {
		t.Errorf("the functions do not admit the workers: %v", in)
	}
}

// An upgrade with --reuse-values has only the values of the older chart.
func TestValuesWithoutFunctionsStillWork(t *testing.T) {
	workers(t, install(t, "functions=null", "networkPolicy.enabled=true", "networkPolicy.egress[0].ports[0].port=9092"))
}

func TestFunctionsNeedAnImage(t *testing.T) {
	for _, set := range []string{"functions.image.repository=", "functions.image.tag="} {
		if _, err := tryInstall(t, withFunctions, set); err == nil || !strings.Contains(err.Error(), "Set functions.image.repository and functions.image.tag") {
			t.Errorf("with %s, the error is %v", set, err)
		}
	}
}

func TestProbesAskForAPathOnlyIfTheServerHasOne(t *testing.T) {
	for _, path := range []string{"", "/healthz"} {
		server := pods(t, "functions.healthPath="+path, "functions.livenessProbe.failureThreshold=99")["functions"].Spec.Containers[0]
		for _, probe := range []*core.Probe{server.StartupProbe, server.LivenessProbe, server.ReadinessProbe} {
			if probe == nil || (probe.TCPSocket != nil) != (path == "") || path != "" && probe.HTTPGet.Path != path {
				t.Fatalf("with the path %q, a probe is %v", path, probe)
			}
		}
		if p := server.LivenessProbe; p.FailureThreshold != 99 || p.PeriodSeconds != 10 {
			t.Errorf("the change is not merged into the liveness probe: %v", p)
		}
	}
}

func TestTheFunctionsHaveADisruptionBudget(t *testing.T) {
	const name = "PodDisruptionBudget/greeter-statefun-kafka-functions"
	budget, all := objectOf[policy.PodDisruptionBudget](t, install(t, withFunctions), name).Spec, pods(t)
	if budget.MaxUnavailable.IntValue() != 1 || !selects(budget.Selector.MatchLabels, all["functions"]) || selects(budget.Selector.MatchLabels, all["worker"]) {
		t.Errorf("the budget is %v", budget)
	}
	for _, set := range []string{"podDisruptionBudget.enabled=false", "functions.podDisruptionBudget.enabled=false"} {
		if _, ok := install(t, withFunctions, set)[name]; ok {
			t.Errorf("there is a budget with %s", set)
		}
	}
}

func TestTheCommandOfTheFunctionsCanBeReplaced(t *testing.T) {
	server := pods(t, "functions.command={statefun-kafka}", "functions.args={serve,cart.py}")["functions"].Spec.Containers[0]
	if got := fmt.Sprint(server.Command, server.Args); got != "[statefun-kafka] [serve cart.py]" {
		t.Errorf("the server runs %s", got)
	}
}

func TestWorkersAndServersShareAToken(t *testing.T) {
	const variable, made = "STATEFUN_FUNCTION_TOKEN_FILE", "greeter-statefun-kafka-function-token"
	for set, want := range map[string]string{"functions.open=false": made, "functions.tokenSecret=own": "own"} {
		if _, makes := install(t, withFunctions, set)["Secret/"+made]; makes != (want == made) {
			t.Errorf("with %s, the chart makes a token: %v", set, makes)
		}
		for _, kind := range []string{"worker", "functions"} {
			pod := pods(t, set)[kind]
			isToken := func(v core.Volume) bool { return v.Secret != nil && v.Secret.SecretName == want }
			if !mountsAt(pod, filepath.Dir(variables(pod.Spec.Containers[0])[variable].Value)) || !slices.ContainsFunc(pod.Spec.Volumes, isToken) {
				t.Errorf("with %s, the pod %s lacks the token: %v", set, kind, pod.Spec)
			}
		}
	}
	open := pods(t, "functions.open=true")
	server, worker := variables(open["functions"].Spec.Containers[0]), variables(open["worker"].Spec.Containers[0])
	if server["STATEFUN_OPEN"].Value != "true" || server[variable].Value != "" || worker[variable].Value == "" {
		t.Errorf("open servers have the variables %v, and their workers %v", server, worker)
	}
}
