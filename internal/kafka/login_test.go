package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/statefun-kafka/statefun-kafka/module"
)

// A client that is open logs in with the new password on its next connection.
func TestAnOpenClientGoesOnWithANewPassword(t *testing.T) {
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("PLAIN", "alice", "hush"),
		kfake.Superuser("SCRAM-SHA-256", "alice", "hush"), kfake.Superuser("SCRAM-SHA-512", "alice", "hush"))
	defer cluster.Close()
	for mechanism, class := range loginModules {
		if mechanism == "OAUTHBEARER" || mechanism == mskIAM {
			continue
		}
		t.Run(mechanism, func(t *testing.T) {
			with := func(password string) *module.Module {
				return &module.Module{Ingresses: []module.Ingress{{Properties: props("security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", mechanism,
					"sasl.jaas.config", class+` required username="alice" password="`+password+`";`)}}}
			}
			login := LoginOf(with("old"))
			settings, _, err := ForModule(with("old"), cluster.ListenAddrs())
			if err != nil {
				t.Fatal(err)
			}
			client, err := settings.LogIn(login).Open(oneAttempt...)
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			if client.Ping(t.Context()) == nil {
				t.Error("the old password is taken")
			}
			if login.Renew(with("old")) || !login.Renew(with("hush")) {
				t.Error("it is not seen whether the password is another one")
			}
			if err := client.Ping(t.Context()); err != nil {
				t.Errorf("refused: %v", err)
			}
		})
	}
	for name, list := range map[string][]module.Property{"no log-in": nil, "a token": props("security.protocol", "SASL_SSL", "sasl.mechanism", "OAUTHBEARER")} {
		if login := LoginOf(&module.Module{Ingresses: []module.Ingress{{Properties: list}}}); login != nil || login.Renew(&module.Module{}) {
			t.Errorf("%s: a password is taken for given", name)
		}
	}
}
