// Package realregistry runs Apicurio Registry from its published archive on this machine, for tests.
//
// The archive comes from Maven Central once and is kept in the user's cache folder. A registry keeps its schemas in memory, so a test that
// needs it to be away cuts it off with a proxy. The process dies with the program that started it.
package realregistry

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

// Version is that of Apicurio Registry.
const Version = "3.3.3"

// Path is where Apicurio serves Confluent's API.
const Path = "/apis/ccompat/v7"

// startLimit bounds a start on a machine with much else to do.
const startLimit = 3 * time.Minute

// A Registry is a running one.
type Registry struct {
	*process.Process
	addr string
}

// Start runs a registry on 127.0.0.1, with its log in the folder, and returns once it lists its subjects. Kill ends it.
func Start(ctx context.Context, folder string) (*Registry, error) {
	java, jar, err := installed(ctx)
	if err != nil {
		return nil, err
	}
	port, err := realkafka.FreePort()
	managementPort, managementErr := realkafka.FreePort()
	if err := errors.Join(err, managementErr); err != nil {
		return nil, err
	}
	cmd := exec.Command(java, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m", "-Djava.io.tmpdir="+folder,
		"-Dquarkus.http.host=127.0.0.1", fmt.Sprint("-Dquarkus.http.port=", port),
		"-Dquarkus.management.host=127.0.0.1", fmt.Sprint("-Dquarkus.management.port=", managementPort), "-jar", jar)
	cmd.Dir = folder
	p, err := process.Start("Apicurio Registry", filepath.Join(folder, "registry.log"), cmd)
	if err != nil {
		return nil, err
	}
	r := &Registry{Process: p, addr: fmt.Sprint("127.0.0.1:", port)}
	if err := r.await(ctx); err != nil {
		p.Kill()
		return nil, fmt.Errorf("wait for Apicurio Registry: %w; its log %s ends with:\n%s", err, p.Log, p.Tail(20))
	}
	return r, nil
}

// Addr is the registry's address, host:port.
func (r *Registry) Addr() string { return r.addr }

// URL is what clients of Confluent's API are given.
func (r *Registry) URL() string { return "http://" + r.addr + Path }

// await asks for the subjects: the port is open before the storage is ready.
func (r *Registry) await(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	for {
		err := r.ask(ctx)
		switch {
		case err == nil:
			return nil
		case r.Ended():
			return fmt.Errorf("it ended with code %d", r.Code())
		case !process.Pause(ctx, 100*time.Millisecond):
			return err
		}
	}
}

func (r *Registry) ask(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, r.URL()+"/subjects", nil)
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("it answers %s", answer.Status)
	}
	return nil
}
