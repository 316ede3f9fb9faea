package v1

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
)

func nodeOfVersion(name string, role Role, version string, features ...Feature) *Node {
	n := meta.New[Node](name)
	n.Status = NodeStatus{Role: role, Version: version, Features: features}
	return n
}

func TestSupports(t *testing.T) {
	const feature = FeatureFirewalls
	for name, c := range map[string]struct {
		version         string
		announced       []Feature
		supports, lacks bool
	}{
		"not reported yet":   {"", nil, false, false},
		"the last release":   {meta.LastRelease + "+a", lastFeatures, false, true},
		"downgraded":         {meta.LastRelease + "+a", features, false, true},
		"announced":          {meta.Release + "+a", features, true, false},
		"an earlier build":   {meta.Release + "+a", lastFeatures, false, true},
		"of a later release": {"1.0", []Feature{"Future"}, true, false},
	} {
		n := nodeOfVersion("n", RoleWorker, c.version, c.announced...)
		if got := Supports(n, feature); got != c.supports {
			t.Errorf("%s: Supports = %v, want %v", name, got, c.supports)
		}
		if got := Lacks(n, feature); got != c.lacks {
			t.Errorf("%s: Lacks = %v, want %v", name, got, c.lacks)
		}
	}
}

func TestManagerLacking(t *testing.T) {
	old := nodeOfVersion("old", RoleManager, meta.LastRelease)
	nodes := []*Node{
		nodeOfVersion("worker", RoleWorker, meta.LastRelease),
		nodeOfVersion("joining", RoleManager, ""),
		nodeOfVersion("current", RoleManager, meta.Release),
	}
	if got := ManagerLacking(nodes, FeatureFirewalls); got != nil {
		t.Errorf("manager without firewalls = %v, want none", got)
	}
	if got := ManagerLacking(append(nodes, old), FeatureFirewalls); got != old {
		t.Errorf("manager without firewalls = %v, want old", got)
	}
}

func TestThisReleaseHasEveryFeature(t *testing.T) {
	source, err := os.ReadFile("features.go")
	if err != nil {
		t.Fatal(err)
	}
	n := nodeOfVersion("n", RoleWorker, meta.Release, AnnouncedFeatures(meta.Release)...)
	for _, match := range regexp.MustCompile(`Feature = "(\w+)"`).FindAllSubmatch(source, -1) {
		if !Supports(n, Feature(match[1])) {
			t.Errorf("release %s does not support %s", meta.Release, match[1])
		}
	}
}

// Nodes and clients of the last release match these words in what this one sends them.
func TestSentencesForTheLastRelease(t *testing.T) {
	_, err := Kinds.Decode([]byte(`{"kind":"Future"}`))
	if want := "unknown kind"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("error = %v, want %q in it", err, want)
	}
	if got, want := SyncFailed("noon").Message, "the request of noon is tried again"; got != want {
		t.Errorf("message of SyncFailed = %q, want %q", got, want)
	}
}

// A client that is generated from the schema has to read the nodes of all releases.
func TestSchemaAllowsEveryFeature(t *testing.T) {
	if listed := Outline(NodeKind).Field("status").Field("features").Item.Enum; len(listed) > 0 {
		t.Errorf("the schema allows only %v", listed)
	}
}
