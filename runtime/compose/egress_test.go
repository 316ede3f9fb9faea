package compose_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
)

const egressProject = `name: shop
networks:
  inner: {internal: true}
  fenced: {x-warren: {egress: {}}}
  lan: {driver: macvlan, driver_opts: {parent: eth1}, ipam: {config: [{subnet: 192.0.2.0/24}]}}
services:
  base: {image: a, x-warren: {egress: {allow: [{to: 192.0.2.9}]}}}
  host: {image: a, network_mode: host}
  till: {image: a, %s}
`

// egressOf returns the errors, or the egress of the service till as JSON without quotes, followed by the warnings.
func egressOf(t *testing.T, o compose.Options, keys string, overrides ...string) string {
	t.Helper()
	files := []manifest.Text{{Name: "stdin", Data: fmt.Appendf(nil, egressProject, keys)}}
	for _, text := range overrides {
		files = append(files, manifest.Text{Name: "override.yaml", Data: fmt.Appendf(nil, "services: {till: {%s}}", text)})
	}
	p, err := compose.Load(t.Context(), files, o)
	if err != nil {
		return err.Error()
	}
	till := p.Objects[len(p.Objects)-1].(*v1.Service)
	data, err := json.Marshal(till.Spec.Egress)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint("egress:", strings.ReplaceAll(string(data), `"`, ""), " ", p.Warnings)
}

func TestOptionWithoutEffectIsRefused(t *testing.T) {
	for _, keys := range []string{
		"networks: [fenced]", "deploy: {x-warren: {updateLock: {}}}", "x-warren.egress: {}", "x-egress: {}", "x-waren: {egress: {}}",
		"x-warren: {standby: {every: 1m}}", "x-warren: [egress]",
	} {
		if got := egressOf(t, compose.Options{}, keys); strings.HasPrefix(got, "egress:") {
			t.Errorf("%s gives %s, want an error", keys, got)
		}
	}
	if got := egressOf(t, compose.Options{}, "x-cloud: {egress: {}}"); strings.Contains(got, "x-cloud") {
		t.Errorf("the extension of another tool gives %s, want it ignored", got)
	}
}

func TestEgress(t *testing.T) {
	const none = "x-warren: {egress: {}}"
	allow := func(entry string) string { return "x-warren: {egress: {allow: [" + entry + "]}}" }
	for keys, want := range map[string]string{
		"restart: always":                        "egress:null ",
		none:                                     "egress:{} ",
		"x-warren: {egress: {mode: Report}}":     "egress:{mode:Report} ",
		"extends: base":                          "egress:{allow:[{to:192.0.2.9}]} ",
		"deploy: {mode: replicated-job}," + none: "egress:{} ",
		"networks: [inner, default]," + none:     "egress:{} ",
		"networks: [fenced]":                     "networks.fenced.x-warren: has no effect on a network",
		"deploy: {" + none + "}":                 "deploy.x-warren: has no effect",
		"x-warren.egress: {}":                    "till.x-warren.egress: has no effect",

		allow("{to: 10.1.0.0/16, except: [10.1.0.7], ports: [502, 80-90, 123/udp, icmp]}"): "egress:{allow:[{to:10.1.0.0/16," +
			"except:[10.1.0.7],ports:[502,80-90,123/udp,icmp]}]} ",
		allow("{to: '${ERP:-erp.example.com}', ports: ['${PORT:-443}']}"): "egress:{allow:[{to:erp.example.com,ports:[443]}]} ",

		"x-warren: {egress: }":                 "stdin:9: services.till.x-warren.egress: is neither {}",
		"x-warren: {egress: [192.0.2.1]}":      "egress: is neither {}",
		"x-warren: {egres: {}}":                "x-warren.egres: is unknown",
		"x-warren: {ingress: {}}":              "x-warren.ingress: is unknown",
		"x-waren: {egress: {}}":                "x-waren: has no effect",
		"x-warren: {egress: {alow: []}}":       "egress.alow: is unknown",
		"x-warren: {egress: {mode: report}}":   "stdin:9: service/shop-till: spec.egress.mode",
		allow("192.0.2.1"):                     "has an entry without the key to",
		allow("{to: 192.0.2.1, port: [80]}"):   "port: is unknown",
		allow("{to: 192.0.2.1, ports: 80}"):    "ports: is not a list",
		allow("{to: 192.0.2.1, ports: }"):      "ports: is not a list",
		allow("{to: 192.0.2.1, ports: []}"):    "ports: is empty",
		allow("{to: '${UNSET}'}"):              "$UNSET is not set",
		allow("{to: 192.0.2.1/24}"):            "is ambiguous",
		"networks: [inner]," + none:            "all networks of the service are internal",
		"network_mode: host," + none:           "cannot be enforced in the network of the host",
		"network_mode: 'service:host'," + none: "cannot be enforced in the network of the host",
		"network_mode: 'service:base'," + none: "write it in service base",

		"networks: {lan: {ipv4_address: 192.0.2.5}}," + none: "cannot be enforced on a macvlan network",
	} {
		if got := egressOf(t, compose.Options{}, keys); !strings.Contains(got, want) {
			t.Errorf("%s gives %s, want %s in it", keys, got, want)
		}
	}
}

func TestEgressWithOverrides(t *testing.T) {
	const first = "x-warren: {egress: {allow: [{to: 192.0.2.1}]}}"
	for override, want := range map[string]string{
		"x-warren: {priority: 1}":                                  "egress:{allow:[{to:192.0.2.1}]} ",
		"x-warren: {egress: {mode: Report}}":                       "egress:{mode:Report,allow:[{to:192.0.2.1}]} ",
		"x-warren: {egress: {allow: [{to: 192.0.2.2}]}}":           "egress:{allow:[{to:192.0.2.1},{to:192.0.2.2}]} ",
		"x-warren: {egress: {allow: !override [{to: 192.0.2.2}]}}": "egress:{allow:[{to:192.0.2.2}]} ",
		"x-warren: {egress: !reset null}":                          "egress:null ",
		"network_mode: host":                                       "cannot be enforced",
	} {
		if got := egressOf(t, compose.Options{}, first, override); !strings.Contains(got, want) {
			t.Errorf("%s gives %s, want %s in it", override, got, want)
		}
	}
}
