package doctor

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/module"
)

func TestServicesAreConnectedToAndGetNoRequest(t *testing.T) {
	for _, name := range []string{"HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy"} {
		t.Setenv(name, "")
	}
	m := &module.Module{HTTPEgresses: []module.HTTPEgress{{URL: "https://up.test/v1/"}, {URL: "http://down.test:81/"}}}
	found := probeServices(t.Context(), Settings{Module: m, Endpoints: true, Dial: func(_ context.Context, _, address string) (net.Conn, error) {
		if address != "up.test:443" {
			return nil, errors.New("refused by " + address)
		}
		conn, _ := net.Pipe() // a write to it would never end
		return conn, nil
	}})
	if found[0].Error != "" || found[0].Skipped != "" || found[1].Error != "refused by down.test:81" {
		t.Errorf("%+v", found)
	}
}
