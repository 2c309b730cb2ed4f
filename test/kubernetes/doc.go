// Package kubernetes installs and upgrades the chart with the real Helm, on an API server with etcd
// and controllers on loopback. No container runs: the test reports each pod as ready or as done, in
// place of a kubelet. Package test/chart runs the command of the workers' pods.
package kubernetes
