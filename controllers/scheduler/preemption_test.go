package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// shop builds a cluster whose nodes have 4 bytes of memory each.
type shop struct {
	objects  []meta.Object
	services map[string]*v1.Service
}

func (s *shop) node(name string) *v1.Node {
	n := meta.New[v1.Node](name)
	n.Status = v1.NodeStatus{State: v1.NodeReady, Version: meta.Release, Capacity: v1.ResourceList{Memory: 4}}
	s.objects = append(s.objects, n)
	return n
}

func (s *shop) lostNode(name string, since time.Duration) {
	n := s.node(name)
	n.Status.State = v1.NodeDown
	n.Status.Conditions = meta.Conditions{{Type: v1.ConditionReady, TransitionTime: noon.Add(-since)}}
}

// service adds a service with a task on each of the nodes. That for "" is pending.
func (s *shop) service(name string, priority int, memory meta.Bytes, nodes ...string) (tasks []*v1.Task) {
	svc := meta.New[v1.Service](name)
	svc.Metadata.UID, svc.Spec.Priority = int64(len(s.objects)+1), priority
	svc.Spec.Replicas, svc.Spec.Resources.Reservations.Memory = new(len(nodes)), memory
	svc.SetDefaults()
	s.objects, s.services[name] = append(s.objects, svc), svc
	for i, node := range nodes {
		t := meta.New[v1.Task](fmt.Sprintf("%s-%d", name, i+1))
		t.Metadata.Owner = meta.OwnerOf(svc)
		t.Spec = v1.TaskSpec{Service: name, Slot: i + 1, Node: node, TaskTemplate: svc.Spec.TaskTemplate}
		if node != "" {
			t.Status = v1.TaskStatus{Phase: v1.TaskRunning, Ready: true, StartedAt: noon.Add(-time.Hour)}
		}
		s.objects, tasks = append(s.objects, t), append(tasks, t)
	}
	return tasks
}

func (s *shop) job(name string, priority int, memory meta.Bytes, node string) *v1.Job {
	j := meta.New[v1.Job](name)
	j.Spec.Priority, j.Spec.Resources.Reservations.Memory = priority, memory
	j.SetDefaults()
	t := v1.NewJobTask(j, 1)
	t.Metadata.Name, t.Spec.Node = name+"-1", node
	s.objects = append(s.objects, j, t)
	return j
}

// schedule returns what one run does, like "ads-4<till-1" for a victim and "till-1@n1" for a task that gets a node.
func (s *shop) schedule(t *testing.T) string {
	contract := Controller{}.Contract()
	tx := control.NewTx(control.NewSnapshot(v1.Kinds, s.objects, 1), &contract, noon)
	if _, err := (Controller{}).Reconcile(t.Context(), tx, ""); err != nil {
		t.Fatal(err)
	}
	ops, err := tx.Ops()
	if err != nil {
		t.Fatal(err)
	}
	var did []string
	for _, op := range ops {
		switch task, _ := op.Object.(*v1.Task); {
		case task == nil:
		case task.Status.DisplacedBy != "":
			did = append(did, op.Key.Name+"<"+task.Status.DisplacedBy)
		case task.Spec.Node != "":
			did = append(did, op.Key.Name+"@"+task.Spec.Node)
		}
	}
	slices.Sort(did)
	return strings.Join(did, " ")
}

func TestRank(t *testing.T) {
	fourAds := func(s *shop) []*v1.Task { return s.service("ads", 0, 1, "n1", "n1", "n1", "n1") }
	successor := func(tasks []*v1.Task) { tasks[1].Spec.Slot = 1 }
	for name, c := range map[string]struct {
		build func(s *shop)
		want  string
	}{
		"a first task goes before a second": {func(s *shop) {
			s.service("ads", 0, 1, "n1", "n1", "", "")
			s.service("till", 0, 1, "")
		}, "ads-3@n1 till-1@n1"},
		"a second task of a higher priority goes before a first": {func(s *shop) {
			s.service("ads", 0, 2, "")
			s.service("till", 1, 2, "n1", "")
		}, "till-2@n1"},
		"a service that others need goes first": {func(s *shop) {
			s.service("app", 0, 4, "")
			s.service("db", 0, 4, "")
			s.services["app"].Spec.DependsOn = []v1.Dependency{{Service: "db"}}
		}, "db-1@n1"},
		"room is kept for a lost task that has no replacement yet": {func(s *shop) {
			s.lostNode("n2", time.Second)
			s.service("ads", 0, 1, "n1", "n1", "", "")
			s.service("till", 0, 1, "n2")
		}, "ads-3@n1"},
		"but not for long": {func(s *shop) {
			s.lostNode("n2", time.Hour)
			s.service("ads", 0, 1, "n1", "n1", "", "")
			s.service("till", 0, 1, "n2")
		}, "ads-3@n1 ads-4@n1"},
		"room is kept for a failed task that will be replaced": {func(s *shop) {
			s.service("ads", 0, 1, "n1", "n1", "n1", "")
			s.service("till", 0, 1, "n1")[0].Status.Phase = v1.TaskFailed
		}, ""},
		"but not from another first task": {func(s *shop) {
			s.service("ads", 0, 4, "n1")[0].Status.Phase = v1.TaskFailed
			s.service("till", 0, 1, "")
		}, "till-1@n1"},

		"a first task displaces the surplus of an equal": {func(s *shop) {
			fourAds(s)
			s.service("till", 0, 2, "", "")
		}, "ads-3<till-1 ads-4<till-1"},
		"also if it replaces a lost one": {func(s *shop) {
			s.lostNode("n2", time.Second)
			fourAds(s)
			successor(s.service("till", 0, 1, "n2", ""))
		}, "ads-4<till-2"},
		"two first tasks leave an equal its last": {func(s *shop) {
			fourAds(s)
			s.service("a", 0, 2, "")
			s.service("b", 0, 2, "")
		}, "ads-3<a-1 ads-4<a-1"},
		"a task that is not ready goes first": {func(s *shop) {
			fourAds(s)[1].Status.Ready = false
			s.service("till", 0, 1, "")
		}, "ads-2<till-1"},
		"the only ready task is no surplus": {func(s *shop) {
			s.node("n2")
			s.service("ads", 0, 4, "n1", "n2")[1].Status.Ready = false
			s.service("till", 0, 1, "")[0].Spec.OnlyNode = "n1"
		}, ""},
		"nor is one beside a task on a silent node": {func(s *shop) {
			s.node("n2").Status.State = v1.NodeSuspect
			s.service("ads", 0, 4, "n1", "n2")
			s.service("till", 0, 1, "")
		}, ""},
		"nor a global one": {func(s *shop) {
			s.node("n2")
			for _, t := range s.service("agent", 0, 4, "n1", "n2") {
				t.Spec.Slot, t.Spec.OnlyNode = 0, t.Spec.Node
			}
			s.service("till", 0, 1, "")
		}, ""},
		"nor one that writes storage": {func(s *shop) {
			for _, t := range fourAds(s) {
				t.Spec.Mounts = []v1.Mount{{HostPath: "/data"}}
			}
			s.service("till", 0, 1, "")
		}, ""},
		"a second task displaces no equal": {func(s *shop) {
			s.service("ads", 0, 1, "n1", "n1", "n1")
			s.service("till", 0, 1, "n1", "")
		}, ""},
		"nor does a job": {func(s *shop) {
			fourAds(s)
			s.job("report", 0, 1, "")
		}, ""},
		"a first task displaces no higher priority": {func(s *shop) {
			fourAds(s)
			s.service("till", -1, 1, "")
		}, ""},

		"the lowest priority gives way, on whichever node": {func(s *shop) {
			s.node("n2")
			s.service("a", 2, 4, "n1")
			s.service("b", 1, 2, "n2", "n2")
			s.service("till", 3, 4, "")
		}, "b-1<till-1 b-2<till-1"},
		"a surplus task goes before a last one": {func(s *shop) {
			s.service("a", 0, 1, "n1", "n1")
			s.service("b", 0, 2, "n1")
			s.service("till", 1, 1, "")
		}, "a-2<till-1"},
		"one large task goes instead of two small ones": {func(s *shop) {
			s.service("a", 0, 2, "n1")
			s.service("b", 0, 1, "n1")
			s.service("c", 0, 1, "n1")
			s.service("till", 1, 2, "")
		}, "a-1<till-1"},
		"nobody goes in vain": {func(s *shop) {
			s.service("a", 0, 1, "n1")
			s.service("b", 2, 3, "n1")
			s.service("till", 1, 2, "")
		}, ""},
		"nor if a later filter rejects the node": {func(s *shop) {
			fourAds(s)
			s.objects[0].(*v1.Node).Status.DiskFault = v1.DiskFault{Reason: v1.DiskUnfit}
			s.service("till", 1, 1, "")
		}, ""},
		"nor for an image that cannot be pulled": {func(s *shop) {
			fourAds(s)
			s.service("till", 1, 1, "")[0].Metadata.Annotate(v1.AnnotationTriedNodes, "n2")
		}, ""},
		"nor if room comes free anyway": {func(s *shop) {
			fourAds(s)[0].Metadata.Deleted = noon
			s.service("till", 1, 1, "")
		}, ""},
		"what the task depends on stays": {func(s *shop) {
			s.service("db", 0, 4, "n1")
			s.service("api", 0, 0, "n1")
			s.service("till", 1, 1, "")
			s.services["api"].Spec.DependsOn = []v1.Dependency{{Service: "db"}}
			s.services["till"].Spec.DependsOn = []v1.Dependency{{Service: "api"}}
		}, ""},
		"a task with files of its own stays": {func(s *shop) {
			s.service("a", 0, 1, "n1")[0].Spec.Mounts = []v1.Mount{{EmptyDir: &v1.EmptyDir{Name: "spool"}}}
			s.service("b", 0, 1, "n1")[0].Status.Unmounted = []string{"/data"}
			s.service("c", 0, 2, "n1")
			s.services["c"].Metadata.Annotate(v1.AnnotationCompose, v1.ComposeStandalone)
			s.service("till", 1, 1, "")
		}, ""},
		"a job gives way to a higher priority": {func(s *shop) {
			s.job("report", -1, 4, "n1")
			s.service("till", 0, 1, "")
		}, "report-1<till-1"},
		"but not one that its node runs by itself": {func(s *shop) {
			s.job("report", -1, 4, "n1").Metadata.Annotate(v1.AnnotationRunBy, "n1")
			s.service("till", 0, 1, "")
		}, ""},
		"a job displaces a lower priority": {func(s *shop) {
			fourAds(s)
			s.job("report", 1, 1, "")
		}, "ads-4<report-1"},
		"a task makes room on the node with its volume": {func(s *shop) {
			s.node("n2")
			v := meta.New[v1.Volume]("data")
			v.Status.Node = "n2"
			s.objects = append(s.objects, v)
			s.service("a", 0, 4, "n1")
			s.service("b", 1, 4, "n2")
			s.service("till", 2, 1, "")[0].Spec.Mounts = []v1.Mount{{Volume: "data"}}
		}, "b-1<till-1"},

		"a successor takes the room of its predecessor": {func(s *shop) {
			s.service("ads", 0, 2, "n1")
			successor(s.service("till", 1, 2, "n1", ""))
		}, "till-2@n1"},
		"and displaces only for what it needs beyond that": {func(s *shop) {
			s.service("ads", 0, 1, "n1", "n1")
			tasks := s.service("till", 1, 2, "n1", "")
			successor(tasks)
			tasks[1].Spec.Resources.Reservations.Memory = 3
		}, "ads-2<till-2"},
		"unless it has to start first": {func(s *shop) {
			s.service("ads", 0, 2, "n1")
			successor(s.service("till", 1, 2, "n1", ""))
			s.services["till"].Spec.Update = &v1.Update{Order: v1.StartFirst}
		}, "ads-1<till-2"},
		"rebalancing displaces nothing": {func(s *shop) {
			s.node("n2")
			fourAds(s)
			tasks := s.service("till", 1, 4, "n2", "")
			successor(tasks)
			tasks[1].Metadata.Annotate(v1.AnnotationFollowsOn, "n1")
			tasks[1].Metadata.Annotate(v1.AnnotationMovedFrom, "n2")
		}, ""},

		"room that has come free in part is kept": {func(s *shop) {
			s.service("ads", 0, 1, "n1", "n1", "n1", "")[2].Status.DisplacedBy = "till-1"
			s.service("small", 0, 1, "")
			s.service("till", 0, 2, "")[0].Status.Pending = []v1.PendingReason{{Cause: v1.CausePreemption}}
		}, "ads-2<small-1"},
		"and goes to the task that it was made for": {func(s *shop) {
			s.service("a", 0, 4, "")
			s.service("till", 0, 4, "")[0].Status.Pending = []v1.PendingReason{{Cause: v1.CausePreemption}}
		}, "till-1@n1"},
	} {
		t.Run(name, func(t *testing.T) {
			s := &shop{services: map[string]*v1.Service{}}
			s.node("n1")
			c.build(s)
			if got := s.schedule(t); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
