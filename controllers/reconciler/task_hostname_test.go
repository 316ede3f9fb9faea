package reconciler

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/provenance"
)

// brokerOn returns a cluster whose service mq is named after its node, and writes volumes.
func brokerOn(volumes ...*v1.Volume) world {
	svc := meta.New[v1.Service]("mq")
	svc.Spec.Image, svc.Spec.Hostname = "a:1", "{{.Node.Hostname}}"
	w := world{svc: svc, nodes: []*v1.Node{ready("n1")}, now: time.Unix(1e9, 0)}
	for _, v := range volumes {
		svc.Spec.Mounts = append(svc.Spec.Mounts, v1.Mount{Path: "/" + v.Metadata.Name, Volume: v.Metadata.Name})
		w.others = append(w.others, v)
	}
	svc.SetDefaults()
	return w
}

func namedAfter(service, node string) string {
	return formatNames(map[string]nodeNames{homeName(service, 1): {Name: node, Hostname: node}})
}

func volumeWrittenAs(name, service, node string) *v1.Volume {
	v := meta.New[v1.Volume](name)
	v.SetDefaults()
	v.Metadata.Annotate(provenance.NamedAfter, namedAfter(service, node))
	return v
}

func TestOwnHostnameBeatsThatOfPredecessor(t *testing.T) {
	w := brokerOn(volumeWrittenAs("archive", "gone", "foreign"), volumeWrittenAs("data", "mq", "own"))
	if w = step(w, "sha256:a"); len(w.all) != 1 || w.all[0].Spec.Hostname != "own" {
		t.Errorf("the tasks are %+v, want one with the host name own", w.all)
	}
}
