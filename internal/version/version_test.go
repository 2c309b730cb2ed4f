package version

import (
	"runtime/debug"
	"testing"
)

func TestTheVersionComesFromTheFileAndTheCommit(t *testing.T) {
	const between = "0.6.0-dev\n$Format:%ct %H$\n"
	tagged := func(path, modified string) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Path: path, Version: "v3.4.0"}, Settings: []debug.BuildSetting{
			{Key: "vcs.time", Value: "2026-12-30T22:45:00Z"}, {Key: "vcs.revision", Value: "1234567890"}, {Key: "vcs.modified", Value: modified},
		}}
	}
	for name, c := range map[string]struct {
		file  string
		build *debug.BuildInfo
		want  string
	}{
		"a release":          {"0.6.0\n1800000000 abcdef012\n", tagged(modulePath, "false"), "v0.6.0"},
		"a clone":            {between, tagged(modulePath, "false"), "v0.6.0-dev.20261230224500+g1234567"},
		"a changed clone":    {between, tagged(modulePath, "true"), "v0.6.0-dev.20261230224500+g1234567.changed"},
		"a source archive":   {"0.6.0-dev\r\n1800000000 abcdef012\r\n", nil, "v0.6.0-dev.20270115080000+gabcdef0"},
		"a copy without git": {between, &debug.BuildInfo{Main: debug.Module{Path: modulePath}}, "v0.6.0-dev"},
		"a user's program":   {between, tagged("example.org/shop", "false"), "v0.6.0-dev"},
	} {
		if got := of(c.file, c.build); got != c.want {
			t.Errorf("%s has the version %s, want %s", name, got, c.want)
		}
	}
}
