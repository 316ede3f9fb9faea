package sets

import (
	"fmt"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops/sets"
)

func TestSourcesNeedTheRightToChangeNodeSettings(t *testing.T) {
	const (
		cluster = "kind: Cluster, metadata: {name: warren}, spec: "
		rules   = cluster + "{nodeSettings: [{nodes: {constraints: [node.labels.kind == till]}, set: {hostPaths: [/srv]}}]}"
		source  = "kind: GitSource, metadata: {name: %s}, spec: {url: 'https://git.example/other', allowNodeSettings: %t}"
	)
	objects := func(text string) []meta.Object {
		return requestOf(t, "", "{apiVersion: warren.io/v1, "+text+"}").Objects
	}
	s := newStore()
	put(t, s, objects(rules)[0])
	put(t, s, meta.New[v1.Node]("n1"))
	hasRight := map[string]bool{v1.KioskSet: true}
	for name, allowed := range map[string]bool{"apps": false, "machines": true} {
		git, bundle := meta.New[v1.GitSource](name), meta.New[v1.Bundle](name)
		git.Spec.AllowNodeSettings, bundle.Spec.AllowNodeSettings = allowed, allowed
		put(t, s, git)
		put(t, s, bundle)
		hasRight[v1.GitSetPrefix+name], hasRight[v1.BundleSetPrefix+name] = allowed, allowed
	}
	for text, needsRight := range map[string]bool{
		rules:                                                    false,
		cluster + "{allow: [HostNetwork]}":                       false,
		cluster + "{nodeSettings: []}":                           true,
		strings.Replace(rules, "/srv", "/", 1):                   true,
		cluster + "{closedRanges: [{range: 192.0.2.0/24}]}":      true,
		"kind: Node, metadata: {name: n1, labels: {zone: roof}}": false,
		"kind: Node, metadata: {name: n1, labels: {kind: till}}": true,
		fmt.Sprintf(source, "apps", false):                       false,
		fmt.Sprintf(source, "apps", true):                        true,
		fmt.Sprintf(source, "machines", true):                    true,
		fmt.Sprintf(source, "new", true):                         true,
	} {
		for name, allowed := range hasRight {
			set, refused := meta.New[v1.Set](name), needsRight && !allowed
			forced := sets.Job{Version: v1.SetVersion{Force: true}, Record: func(*v1.SetStatus, sets.Commit) {}}
			_, err := s.plan(t.Context(), forced, set, objects(text))
			if (err != nil) != refused || refused && !strings.Contains(err.Error(), "allowNodeSettings") {
				t.Errorf("%s applies %s: error = %v, want refused = %v", name, text, err, refused)
			}
			drift, err := s.plan(t.Context(), sets.Job{}, set, objects(text))
			if err != nil || (drift.Changes() == 0) != refused {
				t.Errorf("%s restores %s: %d changes, error %v, want left out = %v", name, text, drift.Changes(), err, refused)
			}
		}
	}
}

func TestRevisionTellsNoRulesFromOmittedOnes(t *testing.T) {
	for spec, isOmitted := range map[string]bool{"{}": true, "{nodeSettings: []}": false} {
		s := newStore()
		r := requestOf(t, v1.KioskSet, "{apiVersion: warren.io/v1, kind: Cluster, metadata: {name: warren}, spec: "+spec+"}")
		if _, err := s.Submit(t.Context(), r); err != nil {
			t.Fatal(err)
		}
		set, err := s.Get(t.Context(), r.Set)
		if err != nil {
			t.Fatal(err)
		}
		stored, err := s.objects(t.Context(), set.Spec.Wanted)
		if err != nil {
			t.Fatal(err)
		}
		if rules := stored[0].(*v1.Cluster).Spec.NodeSettings; (rules == nil) != isOmitted {
			t.Errorf("%s: rules = %#v, want omitted = %v", spec, rules, isOmitted)
		}
	}
}

func TestClusterFileDoesNotRevokeSilently(t *testing.T) {
	const (
		cluster = "{apiVersion: warren.io/v1, kind: Cluster, metadata: {name: warren}, spec: {%s}}"
		service = "{apiVersion: warren.io/v1, kind: Service, metadata: {name: vpn}, spec: {image: vpn, hostNetwork: true}}"
		rules   = "nodeSettings: [{set: {hostPaths: [/srv]}}]"
		message = "revokes HostNetwork, without which service/vpn cannot start again"
	)
	for _, c := range []struct {
		spec                  string
		force, warns, refuses bool
	}{
		{spec: "", warns: true},
		{spec: rules, warns: true, refuses: true},
		{spec: rules, force: true, warns: true},
		{spec: rules + ", allow: [HostNetwork]"}, // nothing needs Privileged
	} {
		s, set := newStore(), meta.New[v1.Set](v1.KioskSet)
		put(t, s, requestOf(t, "", fmt.Sprintf(cluster, "allow: [Privileged, HostNetwork]")).Objects[0])
		put(t, s, requestOf(t, "", service).Objects[0])
		r := requestOf(t, v1.KioskSet, fmt.Sprintf(cluster, c.spec))
		warnings := strings.Join(s.warnings(t.Context(), set, r), "\n")
		if (warnings != "") != c.warns || c.warns && !strings.Contains(warnings, message) {
			t.Errorf("%+v: warnings = %q", c, warnings)
		}
		job := sets.Job{Version: v1.SetVersion{Force: c.force}, Record: func(*v1.SetStatus, sets.Commit) {}}
		_, err := s.plan(t.Context(), job, set, r.Objects)
		if (err != nil) != c.refuses || c.refuses && !strings.Contains(err.Error(), message) {
			t.Errorf("%+v: error = %v", c, err)
		}
	}
}
