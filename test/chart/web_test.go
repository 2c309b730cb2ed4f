package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
)

func TestWebClientsReachTheWorkersAndNotTheAdminAddress(t *testing.T) {
	objects := install(t, "web.enabled=true,web.port=8088,web.service.port=80", "networkPolicy.enabled=true,networkPolicy.webFrom[0].podSelector.matchLabels.app=shop")
	worker := &workers(t, objects).Spec.Template
	port := worker.Spec.Containers[0].Ports[1]
	service := objectOf[core.Service](t, objects, "Service/greeter-statefun-kafka-web").Spec
	if !selects(service.Selector, worker) || len(service.Ports) != 1 || service.Ports[0].Port != 80 || service.Ports[0].TargetPort.String() != port.Name {
		t.Errorf("the Service %v does not lead to the port %v alone", service, port)
	}
	if module := objects["ConfigMap/greeter-statefun-kafka-module"].text; port.ContainerPort != 8088 || !strings.Contains(module, "listen: 0.0.0.0:8088") {
		t.Errorf("the workers do not listen at the port %v:\n%s", port, module)
	}
	rule := objectOf[networking.NetworkPolicy](t, objects, "NetworkPolicy/greeter-statefun-kafka").Spec.Ingress[1]
	if len(rule.Ports) != 1 || rule.Ports[0].Port.String() != port.Name || rule.From[0].PodSelector.MatchLabels["app"] != "shop" {
		t.Errorf("the rule for web clients is %v", rule)
	}
}

func TestTheModuleForComposeGetsNoSecondOverride(t *testing.T) {
	module, err := os.ReadFile(filepath.Join(root, "examples/cart-python/web.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	objects := install(t, "web.enabled=true,web.tokensSecret=cart-web", "module="+strings.ReplaceAll(string(module), ",", `\,`))
	if files := objectOf[core.ConfigMap](t, objects, "ConfigMap/greeter-statefun-kafka-module").Data; len(files) != 1 {
		t.Errorf("the module's folder has %v", files)
	}
}

func TestAModuleFromElsewhereGetsTheOverrideToo(t *testing.T) {
	const set = "web.enabled=true,module=,moduleConfigMap=own,topics.create=true"
	objects, all := install(t, set), pods(t, set)
	for _, kind := range []string{"worker", "topics"} {
		sources := all[kind].Spec.Volumes[0].Projected.Sources
		files := objectOf[core.ConfigMap](t, objects, "ConfigMap/"+sources[1].ConfigMap.Name).Data
		if sources[0].ConfigMap.Name != "own" || len(files) != 1 || !strings.Contains(files["web-from-chart.yaml"], "0.0.0.0:8080") {
			t.Errorf("the pod %s mounts %v, with the files %v", kind, sources, files)
		}
	}
}
