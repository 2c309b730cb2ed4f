package main

import (
	"fmt"
	"strings"
	"testing"
)

// The chart is rendered without a cluster, as Argo CD does.
func TestAChartThatSeesNoWorkersLetsNoneGiveUpMessagesForLackOfAToken(t *testing.T) {
	for set, isRefused := range map[string]bool{
		"module=onFailure: skip":                           true,
		"module=onFailure: dead-letter":                    true,
		"module=onFailure: retry":                          false,
		"module=# onFailure: skip":                         false,
		"module=onFailure: skip,functions.open=true":       false,
		"module=onFailure: skip,functions.tokenSecret=own": false,
	} {
		_, err := tryInstall(t, withFunctions, set)
		if (err != nil) != isRefused || isRefused && !strings.Contains(fmt.Sprint(err), "functions.open=true") {
			t.Errorf("with %s, the error is %v", set, err)
		}
	}
}
