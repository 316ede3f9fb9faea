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

func TestFailedRestoreLeavesNoForeignHostname(t *testing.T) {
	v := volumeWrittenAs("data", "mq", "own")
	v.Status.Step.Turn = 5
	provenance.Records{NamedAfter: namedAfter("mq", "foreign")}.Announce(v)
	w := brokerOn(v)
	check := func(task, hostname string) {
		t.Helper()
		for range 3 {
			w = step(w, "sha256:a")
			if namesOf(w.all) != task || w.all[0].Spec.Hostname != hostname {
				t.Fatalf("the tasks are %+v, want %s with the host name %s", w.all, task, hostname)
			}
			w.all[0].Spec.Node, w.all[0].Status = "", v1.TaskStatus{Phase: v1.TaskPending}
		}
	}
	check("mq-1-1", "foreign")
	provenance.Withdraw(v)
	v.Status.Step = v1.VolumeStep{}
	check("mq-1-2", "own")
}
