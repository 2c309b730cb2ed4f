package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
)

// pods returns the three kinds of pod by the names of their containers.
func pods(t *testing.T, set ...string) map[string]*core.PodTemplateSpec {
	t.Helper()
	objects := install(t, append([]string{withFunctions, "topics.create=true"}, set...)...)
	all := map[string]*core.PodTemplateSpec{
		"worker":    &workers(t, objects).Spec.Template,
		"functions": &objectOf[apps.Deployment](t, objects, "Deployment/greeter-statefun-kafka-functions").Spec.Template,
		"topics":    &objectOf[batch.Job](t, objects, "Job/greeter-statefun-kafka-topics").Spec.Template,
	}
	for _, pod := range all {
		fits(t, pod.Spec, workers(t, objects).Spec.VolumeClaimTemplates)
	}
	return all
}

func mountsAt(pod *core.PodTemplateSpec, path string) bool {
	return slices.ContainsFunc(pod.Spec.Containers[0].VolumeMounts, func(m core.VolumeMount) bool { return m.MountPath == path })
}

func TestAllPodsHaveTheSameKeys(t *testing.T) {
	keys := []string{
		"serviceAccountName=x", "podLabels.a=x", "podAnnotations.a=x", "secrets={x}", "env.A=x", "envFrom[0].secretRef.name=x", "extraEnv[0].name=B",
		"extraVolumes[0].name=x", "extraVolumeMounts[0].name=x", "extraVolumeMounts[0].mountPath=/x",
	}
	for prefix, reached := range map[string][]string{"": {"worker", "topics"}, "functions.": {"functions"}, "topics.": {"topics"}} {
		for kind, pod := range pods(t, prefix+strings.Join(keys, ","+prefix)) {
			c := pod.Spec.Containers[0]
			for key, has := range map[string]bool{
				"serviceAccountName": pod.Spec.ServiceAccountName == "x", "podLabels": pod.Labels["a"] == "x", "podAnnotations": pod.Annotations["a"] == "x",
				"secrets": mountsAt(pod, "/run/secrets/x"), "env": variables(c)["A"].Value == "x", "envFrom": len(c.EnvFrom) == 1,
				"extraEnv": variables(c)["B"].Name == "B", "extraVolumeMounts": mountsAt(pod, "/x"),
			} {
				if has != slices.Contains(reached, kind) {
					t.Errorf("%s%s reaches the pod %s: %v", prefix, key, kind, has)
				}
			}
		}
	}
}

func TestTheJobHasTheIdentityOfTheWorkers(t *testing.T) {
	job := pods(t, "serviceAccount.create=false", "serviceAccount.name=kafka-user", "podLabels.identity=use")["topics"]
	if job.Spec.ServiceAccountName != "kafka-user" || job.Labels["identity"] != "use" {
		t.Errorf("the job has the account %q and the labels %v", job.Spec.ServiceAccountName, job.Labels)
	}
}

func TestTheJobChangesWhatItInherits(t *testing.T) {
	all := pods(t, "podAnnotations.a=worker,podAnnotations.b=worker,topics.podAnnotations.b=job", `podAnnotations.linkerd\.io/inject=enabled`,
		"secrets={user},topics.secrets={admin}")
	job, worker := all["topics"], all["worker"]
	if !maps.Equal(job.Annotations, map[string]string{"a": "worker", "b": "job"}) || worker.Annotations["b"] != "worker" || worker.Annotations["linkerd.io/inject"] == "" {
		t.Errorf("the job has the annotations %v, and a worker has %v", job.Annotations, worker.Annotations)
	}
	if !mountsAt(job, "/run/secrets/admin") || mountsAt(job, "/run/secrets/user") || mountsAt(worker, "/run/secrets/admin") {
		t.Errorf("the job has the volumes %v, and a worker has %v", job.Spec.Volumes, worker.Spec.Volumes)
	}
}

// Package test/kubernetes has the cases in which Helm sees a cluster.
func TestWithoutAClusterTheJobGetsAnAccountOfItsOwn(t *testing.T) {
	objects := install(t, "topics.create=true", "serviceAccount.annotations.role=kafka")
	job := objectOf[batch.Job](t, objects, "Job/greeter-statefun-kafka-topics")
	got := objectOf[core.ServiceAccount](t, objects, "ServiceAccount/"+job.Spec.Template.Spec.ServiceAccountName).Annotations
	if got["role"] != "kafka" || got["helm.sh/hook"] != job.Annotations["helm.sh/hook"] || got["helm.sh/hook-weight"] != "-1" {
		t.Errorf("the job's account has the annotations %v", got)
	}
}

func TestServiceLinksAreOffUnlessTheyMayBeInUse(t *testing.T) {
	for set, want := range map[string]string{
		"env.BANK_SERVICE_HOST=bank": "false", "enableServiceLinks=true": "true", "enableServiceLinks=null": "true",
		"module=address: ${KAFKA_SERVICE_HOST}:9092": "true", "functions.env.DB=$(DB_PORT_5432_TCP_ADDR)": "true",
	} {
		for kind, pod := range pods(t, set) {
			if links := pod.Spec.EnableServiceLinks; links == nil || fmt.Sprint(*links) != want {
				t.Errorf("with %s, enableServiceLinks of the pod %s is not %s", set, kind, want)
			}
		}
	}
}

func TestTheClusterCanChooseTheUser(t *testing.T) {
	for kind, pod := range pods(t, "podSecurityContext.runAsUser=null", "podSecurityContext.runAsGroup=null", "podSecurityContext.fsGroup=null") {
		if c := pod.Spec.SecurityContext; c.RunAsUser != nil || c.RunAsGroup != nil || c.FSGroup != nil || !*c.RunAsNonRoot {
			t.Errorf("the pod %s has the security context %v", kind, c)
		}
	}
}
