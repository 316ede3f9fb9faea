package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/kubernetes"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// chartSite is a cluster to which Kubernetes manifests are applied. The tags of images say how their tasks behave.
type chartSite struct {
	*Cluster
	t       *testing.T
	started []string // as HOSTNAME=IMAGE, or the image alone
}

func newChartSite(t *testing.T, nodes int) *chartSite {
	s := &chartSite{Cluster: New(Config{Seed: 1, Nodes: nodes, Managers: 1, Lag: 200 * time.Millisecond}), t: t}
	for _, n := range s.nodes {
		n.machine.Behavior = func(task host.Task) fake.Behavior {
			b := fake.Behavior{Unready: strings.HasSuffix(task.Template.Image, ":bad")}
			if _, isJob := v1.JobOfService(task.Service); isJob {
				if b.Lives = 20 * time.Second; b.Unready {
					b.ExitCode = 1
				}
			}
			return b
		}
		n.machine.OnStart = func(task host.Task) {
			if name := task.Template.Image; task.Attempt > 0 && task.Template.HostnameOrdinal {
				s.started = append(s.started, fmt.Sprint(task.Slot-1, "=", name))
			} else if task.Attempt > 0 {
				s.started = append(s.started, name)
			}
		}
	}
	return s
}

func (s *chartSite) deploy(text string) {
	s.t.Helper()
	to := store.Admit(s.store, v1.Kinds, s.Now)
	objects, err := kubernetes.Load([]manifest.Text{{Name: "chart.yaml", Data: []byte(text)}})
	must(s.t, err)
	objects, _, err = kubernetes.KeepNames(s.t.Context(), to, objects)
	must(s.t, err)
	plan, err := manifest.Compare(s.t.Context(), to, objects, manifest.Options{})
	must(s.t, err)
	s.check.writer = nil
	clear(s.check.authors)
	_, err = plan.Commit(s.t.Context(), to)
	s.publish()
	must(s.t, err)
}

// expect checks what starts within some time.
func (s *chartSite) expect(d time.Duration, want ...string) {
	s.t.Helper()
	if must(s.t, s.Run(d)); !slices.Equal(s.started, want) {
		s.t.Fatalf("started %v, want %v", s.started, want)
	}
	s.started = nil
}

func kubeWorkload(kind, name, image string, replicas int) string {
	return fmt.Sprintf("---\n{apiVersion: apps/v1, kind: %s, metadata: {name: %s}, spec: {replicas: %d, template: {spec: "+
		"{containers: [{name: c, image: '%s', readinessProbe: {tcpSocket: {port: 80}}}]}}}}\n", kind, name, replicas, image)
}

func kubeHook(events, image string) string {
	return fmt.Sprintf("---\n{apiVersion: batch/v1, kind: Job, metadata: {name: migrate, annotations: {helm.sh/hook: '%s'}}, spec: "+
		"{backoffLimit: 0, template: {spec: {restartPolicy: Never, containers: [{name: c, image: '%s'}]}}}}\n", events, image)
}

func TestFailedHookHoldsItsRelease(t *testing.T) {
	s := newChartSite(t, 1)
	release := func(hook, web string) {
		s.deploy(kubeHook("pre-install,pre-upgrade", hook) + kubeWorkload("Deployment", "web", web, 1))
	}
	release("migrate:1", "web:1")
	s.expect(15*time.Second, "migrate:1")
	s.expect(10*time.Minute, "web:1")
	release("migrate:bad", "web:2")
	s.expect(30*time.Minute, "migrate:bad")
	if st := s.check.services["web"].Status; st.Ready != 1 {
		t.Fatalf("the earlier version does not serve: %+v", st)
	}
	release("migrate:2", "web:2")
	s.expect(15*time.Second, "migrate:2")
	s.expect(10*time.Minute, "web:2")
}

func TestStatefulSetRunsOnceAfterACut(t *testing.T) {
	s := newChartSite(t, 2)
	s.deploy(kubeWorkload("StatefulSet", "db", "db:1", 1))
	s.expect(10*time.Minute, "0=db:1")
	at := slices.IndexFunc(s.nodes, func(n *node) bool { return len(n.machine.Running()) > 0 })
	s.Cut(at, 20*time.Minute)
	s.expect(10 * time.Minute)
	s.deploy(kubeWorkload("StatefulSet", "db", "db:2", 1))
	s.expect(9 * time.Minute)
	s.expect(10*time.Minute, "0=db:2")
}

func TestStatefulSetStartsInOrder(t *testing.T) {
	s := newChartSite(t, 1)
	s.deploy(kubeWorkload("StatefulSet", "db", "db:bad", 3))
	s.expect(5*time.Minute, "0=db:bad")
	s.deploy(kubeWorkload("StatefulSet", "db", "db:1", 3))
	s.expect(10*time.Minute, "0=db:1", "1=db:1", "2=db:1")
	must(t, s.Settle(10*time.Minute))
}
