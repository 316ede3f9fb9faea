package v1

import (
	"encoding/json"
	"testing"

	"warren.io/warren/apis/meta"
)

func TestNamespaceAndGroupProblems(t *testing.T) {
	for spec, want := range map[string]string{
		`{"internal": true, "ports": [{"port": 80}], "supplementalGroups": [0, "44", "www-data"]}`: "",
		`{"internal": true, "hostNetwork": true}`:                                                  "spec.internal",
		`{"internal": true, "ports": [{"port": 80, "publish": "Host"}]}`:                           "spec.ports[0].publish",
		`{"networkOf": "vpn", "networks": ["a"]}`:                                                  "spec.networks",
		`{"internal": true, "nodePorts": [{"targetPort": 80}]}`:                                    "spec.nodePorts",
		`{"networkOf": "vpn", "nodePorts": [{"targetPort": 80}]}`:                                  "spec.nodePorts",
		`{"networkOf": "vpn", "internal": true}`:                                                   "spec.internal",
		`{"networkOf": "vpn", "mode": "Global"}`:                                                   "spec.networkOf",
		`{"supplementalGroups": [-1]}`:                                                             "spec.supplementalGroups[0]",
		`{"supplementalGroups": [4294967296]}`:                                                     "spec.supplementalGroups[0]",
	} {
		s := ServiceSpec{TaskTemplate: TaskTemplate{Image: "hello:1"}}
		if err := json.Unmarshal([]byte(spec), &s); err != nil {
			t.Fatal(err)
		}
		var p meta.Problems
		s.Default()
		s.Validate(&p, "spec")
		got := ""
		for _, x := range p.List {
			got += x.Path
		}
		if got != want {
			t.Errorf("%s: %v, want a problem at %q", spec, p.List, want)
		}
	}
}
