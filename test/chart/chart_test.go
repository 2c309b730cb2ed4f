package main

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"helm.sh/helm/v3/pkg/strvals"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/yaml"
)

var folder = filepath.Join(root, chartFolder)

// install renders the chart as `helm install greeter charts/statefun-kafka --set …` does, and checks all that it writes.
func install(t *testing.T, set ...string) map[string]object {
	t.Helper()
	objects, err := tryInstall(t, set...)
	if err != nil {
		t.Fatal(err)
	}
	return objects
}

func tryInstall(t *testing.T, set ...string) (map[string]object, error) {
	t.Helper()
	values := map[string]any{"module": "kind: statefun-kafka.v1/http-ingress\n"}
	strict := true
	for _, s := range set {
		strict = strict && !strings.HasSuffix(s, "=null") // which removes a value
		if err := strvals.ParseInto(s, values); err != nil {
			t.Fatalf("--set %s: %v", s, err)
		}
	}
	documents, err := render(folder, "greeter", values, strict)
	if err != nil {
		return nil, err
	}
	return decodeAll(t, documents), nil
}

// decodeAll returns the objects by their kind and name.
func decodeAll(t *testing.T, documents []document) map[string]object {
	t.Helper()
	objects := map[string]object{}
	for _, d := range documents {
		o := decode(t, d)
		if _, twice := objects[o.kind+"/"+o.name]; twice {
			t.Errorf("%s/%s is there twice", o.kind, o.name)
		}
		objects[o.kind+"/"+o.name] = o
	}
	return objects
}

func workers(t *testing.T, objects map[string]object) *apps.StatefulSet {
	t.Helper()
	set, ok := objects["StatefulSet/greeter-statefun-kafka"].typed.(*apps.StatefulSet)
	if !ok {
		t.Fatalf("there is no StatefulSet greeter-statefun-kafka among %v", slices.Sorted(maps.Keys(objects)))
	}
	return set
}

func TestDefaultsRunAnApplication(t *testing.T) {
	objects := install(t)
	want := []string{
		"ConfigMap/greeter-statefun-kafka-module", "PodDisruptionBudget/greeter-statefun-kafka", "Service/greeter-statefun-kafka",
		"Service/greeter-statefun-kafka-headless", "ServiceAccount/greeter-statefun-kafka", "StatefulSet/greeter-statefun-kafka",
	}
	if got := slices.Sorted(maps.Keys(objects)); !slices.Equal(got, want) {
		t.Errorf("the chart writes %v, want %v", got, want)
	}
	set := workers(t, objects)
	pod := set.Spec.Template.Spec
	worker := pod.Containers[0]
	for name, probe := range map[string]*core.Probe{"/healthz": worker.LivenessProbe, "/readyz": worker.ReadinessProbe} {
		if probe.HTTPGet.Path != name || probe.HTTPGet.Port.String() != "admin" {
			t.Errorf("the probe is %+v, want %s", probe.HTTPGet, name)
		}
	}
	if p := worker.StartupProbe; p.HTTPGet.Path != "/healthz" {
		t.Errorf("the start-up probe asks %s: it would end a worker that restores its state", p.HTTPGet.Path)
	}
	if claims := set.Spec.VolumeClaimTemplates; len(claims) != 1 || claims[0].Name != "state" || claims[0].Spec.Resources.Requests.Storage().String() != "20Gi" {
		t.Errorf("the volume claims are %+v", claims)
	}
	if id := variables(worker)["STATEFUN_WORKER_ID"]; id.ValueFrom == nil || id.ValueFrom.FieldRef.FieldPath != "metadata.name" {
		t.Errorf("the worker's name is %+v, want the pod's", id)
	}
	if own := worker.SecurityContext; !*own.ReadOnlyRootFilesystem || *own.AllowPrivilegeEscalation || !*pod.SecurityContext.RunAsNonRoot || *pod.AutomountServiceAccountToken {
		t.Errorf("the worker has more rights than it needs: %+v, %+v", own, pod.SecurityContext)
	}
	if *pod.TerminationGracePeriodSeconds < 10 {
		t.Errorf("workers have %d seconds to stop", *pod.TerminationGracePeriodSeconds)
	}
	if set.Spec.UpdateStrategy.RollingUpdate != nil && set.Spec.UpdateStrategy.RollingUpdate.MaxUnavailable != nil {
		t.Error("several workers are updated at one time")
	}
}

// combinations are what users set. Each is decoded strictly, and its parts have to fit together.
var combinations = map[string][]string{
	"a small test cluster": {"replicaCount=1", "persistence.enabled=false", "podDisruptionBudget.enabled=false", "resources=null", "podSecurityContext=null", "securityContext=null", "serviceAccount.create=false"},
	"SASL over TLS, with tokens and certificates": {
		"brokers=kafka-1:9094\\,kafka-2:9094", "secrets={kafka-login,kafka-ca}", "admin.tokensSecret=greeter-admin", "admin.tlsSecret=greeter-tls",
		"admin.clientCertificates=true", "env.KAFKA_USER=greeter", "extraEnv[0].name=KAFKA_PASSWORD",
		"extraEnv[0].valueFrom.secretKeyRef.name=kafka-login", "extraEnv[0].valueFrom.secretKeyRef.key=password",
	},
	"scaled by KEDA, with the Prometheus operator and a network policy": {
		"autoscaling.enabled=true", "autoscaling.maxReplicas=12", "autoscaling.behavior.scaleDown.stabilizationWindowSeconds=600", "admin.tokensSecret=greeter-admin",
		"serviceMonitor.enabled=true", "serviceMonitor.interval=15s", "serviceMonitor.labels.release=prometheus", "prometheusRule.enabled=true",
		"prometheusRule.labels.release=prometheus", "dashboards.enabled=true", "dashboards.annotations.grafana_folder=Kafka",
		"networkPolicy.enabled=true",
		"networkPolicy.from[0].namespaceSelector.matchLabels.kubernetes\\.io/metadata\\.name=keda", "networkPolicy.egress[0].ports[0].port=9092", "standbyReplicas=1",
	},
	"topics, and a function beside each worker": {
		"topics.create=true", "topics.egress={greetings:4}", "topics.replication=3", "extraContainers[0].name=function", "extraContainers[0].image=greeter",
		"extraVolumes[0].name=socket", "extraVolumes[0].emptyDir.medium=Memory", "extraVolumeMounts[0].name=socket", "extraVolumeMounts[0].mountPath=/run/function",
	},
	"a module from elsewhere, topics too": {"module=", "moduleConfigMap=greeter", "topics.create=true", "image.digest=sha256:" + strings.Repeat("0123456789abcdef", 4)},
	"web clients, with a module from elsewhere": {
		"web.enabled=true", "web.tokensSecret=greeter-web", "web.service.annotations.note=yes", "module=", "moduleConfigMap=greeter", "topics.create=true",
	},
	"chosen nodes and labels": {
		"nodeSelector.disk=fast", "tolerations[0].key=kafka", "tolerations[0].operator=Exists", "priorityClassName=high", "commonLabels.team=shop", "podLabels.app=greeter",
		"podAnnotations.note=yes", "imagePullSecrets[0].name=registry", "image.pullPolicy=Always", "service.type=LoadBalancer", "service.port=80", "extraArgs={--strict}",
		"topologySpreadConstraints[0].maxSkew=1", "topologySpreadConstraints[0].topologyKey=rack", "topologySpreadConstraints[0].whenUnsatisfiable=DoNotSchedule",
		"affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchExpressions[0].key=ssd",
		"affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchExpressions[0].operator=Exists",
	},
}

func TestCombinationsFitTogether(t *testing.T) {
	for name, set := range combinations {
		t.Run(name, func(t *testing.T) {
			objects := install(t, set...)
			w := workers(t, objects)
			fits(t, w.Spec.Template.Spec, append(w.Spec.VolumeClaimTemplates, core.PersistentVolumeClaim{}))
			pods := labels.Set(w.Spec.Template.Labels)
			for _, text := range slices.Concat(slices.Collect(maps.Values(w.Labels)), slices.Collect(maps.Values(pods))) {
				if wrong := validation.IsValidLabelValue(text); wrong != nil {
					t.Errorf("the label %q is not valid: %v", text, wrong)
				}
			}
			selector, err := metav1.LabelSelectorAsSelector(w.Spec.Selector)
			if err != nil || !selector.Matches(pods) {
				t.Errorf("the StatefulSet does not select its own pods: %v", err)
			}
			for _, o := range objects {
				if service, ok := o.typed.(*core.Service); ok && !labels.SelectorFromSet(service.Spec.Selector).Matches(pods) {
					t.Errorf("the service %s does not select the workers", o.name)
				}
			}
			if _, ok := objects["Service/"+w.Spec.ServiceName]; !ok {
				t.Errorf("the service %s of the StatefulSet is missing", w.Spec.ServiceName)
			}
		})
	}
}

// fits checks what the API server would refuse beyond types: mounts without volumes, and names that are there twice.
func fits(t *testing.T, pod core.PodSpec, claims []core.PersistentVolumeClaim) {
	t.Helper()
	volumes := map[string]bool{}
	for _, v := range pod.Volumes {
		if volumes[v.Name] {
			t.Errorf("the volume %s is there twice", v.Name)
		}
		volumes[v.Name] = true
	}
	for _, c := range claims {
		volumes[c.Name] = true
	}
	for _, c := range pod.Containers {
		places := map[string]bool{}
		for _, m := range c.VolumeMounts {
			if !volumes[m.Name] || places[m.MountPath] {
				t.Errorf("%s: the mount %s at %s has no volume, or there are two", c.Name, m.Name, m.MountPath)
			}
			places[m.MountPath] = true
		}
		if len(variables(c)) != len(c.Env) {
			t.Errorf("%s: a variable is there twice: %v", c.Name, c.Env)
		}
	}
}

func variables(c core.Container) map[string]core.EnvVar {
	all := map[string]core.EnvVar{}
	for _, e := range c.Env {
		all[e.Name] = e
	}
	return all
}

func TestWorkersRestartWhenTheModuleChanges(t *testing.T) {
	before := workers(t, install(t)).Spec.Template
	after := workers(t, install(t, "module=other")).Spec.Template
	if before.Annotations["checksum/module"] == after.Annotations["checksum/module"] {
		t.Error("a changed module does not restart the workers")
	}
	if a := workers(t, install(t, "restartOnChange=false")).Spec.Template.Annotations; len(a) > 0 {
		t.Errorf("restartOnChange=false: the pods have the annotations %v", a)
	}
}

// A new version of the chart changes its own label everywhere. Pods with it would restart for nothing, and a changed claim
// template or selector would make the upgrade fail.
func TestVersionsAreNotInWhatCannotChange(t *testing.T) {
	set := workers(t, install(t, "commonLabels.team=shop"))
	for what, found := range map[string]map[string]string{"pod": set.Spec.Template.Labels, "selector": set.Spec.Selector.MatchLabels, "claim": set.Spec.VolumeClaimTemplates[0].Labels} {
		if found["helm.sh/chart"] != "" || found["app.kubernetes.io/version"] != "" {
			t.Errorf("the %s has the labels %v", what, found)
		}
	}
	if set.Spec.Selector.MatchLabels["team"] != "" || set.Spec.VolumeClaimTemplates[0].Labels["team"] != "" {
		t.Error("commonLabels are where nothing can change")
	}
}

func TestSecretsAreFiles(t *testing.T) {
	pod := workers(t, install(t, "secrets={kafka-login}", "admin.tokensSecret=greeter-admin")).Spec.Template.Spec
	for _, e := range pod.Containers[0].Env {
		if e.ValueFrom != nil && e.ValueFrom.SecretKeyRef != nil {
			t.Errorf("the secret %s is in the environment", e.Name)
		}
	}
	mounts := map[string]string{}
	for _, m := range pod.Containers[0].VolumeMounts {
		mounts[m.Name] = m.MountPath
	}
	for _, v := range pod.Volumes {
		switch {
		case v.Secret == nil:
		case v.Secret.SecretName == "kafka-login" && mounts[v.Name] != "/run/secrets/kafka-login":
			t.Errorf("kafka-login is mounted at %q", mounts[v.Name])
		case v.Secret.SecretName == "greeter-admin" && (len(v.Secret.Items) != 1 || v.Secret.Items[0].Key != "tokens"):
			t.Errorf("the workers get more than the hashes of the tokens: %v", v.Secret.Items)
		}
	}
}

func TestMemoryLimitOfGoIsBelowThatOfTheContainer(t *testing.T) {
	for limit, want := range map[string]string{"1Gi": "921MiB", "1.5Gi": "1382MiB", "2G": "1716MiB", "512Mi": "460MiB", "1073741824": "921MiB", "null": ""} {
		worker := workers(t, install(t, "resources.limits.memory="+limit)).Spec.Template.Spec.Containers[0]
		if got := variables(worker)["GOMEMLIMIT"].Value; got != want {
			t.Errorf("with the limit %s GOMEMLIMIT is %q, want %q", limit, got, want)
		}
		if want != "" && worker.Resources.Limits.Memory().Cmp(resource.MustParse("400Mi")) < 0 {
			t.Errorf("the limit %s became %v", limit, worker.Resources.Limits)
		}
	}
	if got := variables(workers(t, install(t, "env.GOMEMLIMIT=1GiB")).Spec.Template.Spec.Containers[0])["GOMEMLIMIT"].Value; got != "1GiB" {
		t.Errorf("GOMEMLIMIT of the user became %q", got)
	}
}

func TestNumbersOfAValuesFileStayAsTheyAre(t *testing.T) {
	var values map[string]any
	if err := yaml.Unmarshal([]byte("{module: m, image: {tag: 7}, env: {MANY: 1000000, PART: 0.5, FLAG: true}, resources: {limits: {memory: 1073741824}}}"), &values); err != nil {
		t.Fatal(err)
	}
	documents, err := render(folder, "greeter", values, true)
	if err != nil {
		t.Fatal(err)
	}
	text := ""
	for _, d := range documents {
		text += d.text
	}
	for _, want := range []string{"statefun-kafka:7\"", `value: "1000000"`, `value: "0.5"`, `value: "true"`, "value: 921MiB"} {
		if !strings.Contains(text, want) {
			t.Errorf("there is no %s:\n%s", want, text)
		}
	}
}

func TestKEDADecidesHowManyWorkersRun(t *testing.T) {
	objects := install(t, "autoscaling.enabled=true", "admin.tokensSecret=greeter-admin")
	if replicas := workers(t, objects).Spec.Replicas; replicas != nil {
		t.Errorf("each upgrade would set the number of workers back to %d", *replicas)
	}
	text := objects["ScaledObject/greeter-statefun-kafka"].text
	for _, want := range []string{"url: http://greeter-statefun-kafka.default.svc:9090/api/v1/backlog?complete=true", "valueLocation: total", `targetValue: "1000"`, "authMode: bearer"} {
		if !strings.Contains(text, want) {
			t.Errorf("the ScaledObject has no %s:\n%s", want, text)
		}
	}
}

func TestAlertsAndDashboardsArriveWhole(t *testing.T) {
	objects := install(t, "prometheusRule.enabled=true", "dashboards.enabled=true")
	rules := objects["PrometheusRule/greeter-statefun-kafka"].typed.(*monitoring.PrometheusRule)
	if len(rules.Spec.Groups) == 0 || !strings.Contains(objects["PrometheusRule/greeter-statefun-kafka"].text, "{{ $labels.job }}") {
		t.Errorf("the alerts are not as they were: %+v", rules.Spec)
	}
	dashboards := objects["ConfigMap/greeter-statefun-kafka-overview"].typed.(*core.ConfigMap)
	var overview struct{ Panels []any }
	if err := json.Unmarshal([]byte(dashboards.Data["statefun-kafka-overview.json"]), &overview); err != nil || len(overview.Panels) == 0 {
		t.Errorf("the dashboard is not as it was: %d panels, %v", len(overview.Panels), err)
	}
	if dashboards.Labels["grafana_dashboard"] != "1" {
		t.Errorf("Grafana does not find the dashboard by its labels %v", dashboards.Labels)
	}
}

func TestTheGracePeriodFollowsTheDrain(t *testing.T) {
	for set, want := range map[string]int64{
		"drain=0s": 15, "drain=90s": 97, "drain=2m": 127, "drain=1m30s": 97, "drain=1min30s": 97, "drain=2min,terminationGracePeriodSeconds=300": 300,
		"module=spec:\n  drain: 1 min\n": 67, "module=spec:\n  # drain: 1min\n": 15, "drain=20s,module=spec:\n  drain: 1min\n": 27,
		"module=spec:\n  drain: 20s\n---\nspec:\n  drain: 5min\n": 307,
		"module=,moduleInImage=true":                              127, "module=,moduleConfigMap=own": 127, "drain=20s,module=,moduleInImage=true": 27,
	} {
		pod := workers(t, install(t, set)).Spec.Template.Spec
		if got := *pod.TerminationGracePeriodSeconds; got != want {
			t.Errorf("--set %q: workers have %d seconds to stop, want %d", set, got, want)
		}
		if value, _, _ := strings.Cut(set, ","); strings.HasPrefix(value, "drain=") && !slices.Contains(pod.Containers[0].Args, "--"+value) {
			t.Errorf("--set %q: the arguments are %v", set, pod.Containers[0].Args)
		}
	}
}

func TestMistakesAreNamed(t *testing.T) {
	for set, want := range map[string]string{
		"module=":                         "--set-file module=module.yaml",
		"moduleConfigMap=greeter":         "Remove one of them",
		"web.enabled=true,module=other":   "needs a module with an HTTP ingress",
		"web.enabled=true,web.port=9090":  "the port of the admin address",
		"replicas=3":                      "'replicas' not allowed",
		"replicaCount=many":               "/replicaCount",
		"persistence.sise=1Gi":            "'sise' not allowed",
		"persistence.size=20GB":           "/persistence/size",
		"brokers=kafka":                   "/brokers",
		"terminationGracePeriodSeconds=5": "/terminationGracePeriodSeconds",
		"autoscaling.enabled=true":        "Set admin.tokensSecret",
		"autoscaling.minReplicas=0":       "/autoscaling/minReplicas",
		"admin.clientCertificates=true":   "needs admin.tlsSecret",
		"resources.limits.memory=lots":    "/resources/limits/memory",
		"module=kind: statefun-kafka.v1/application,standbyReplicas=1": "Write standbyReplicas into that document",
	} {
		_, err := tryInstall(t, set)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("--set %s: the error is %v, want %q in it", set, err, want)
		}
	}
}

func TestGeneratedFilesAreUpToDate(t *testing.T) {
	files, err := generated()
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range files {
		if got, _ := os.ReadFile(filepath.Join(root, name)); string(got) != want {
			t.Errorf("%s is stale: run make chart", name)
		}
	}
}
