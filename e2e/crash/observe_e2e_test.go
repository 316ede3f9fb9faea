//go:build e2e

package crash

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// observation is the state of everything at one time.
type observation struct {
	revision int64
	services map[string]*v1.Service
	objects  []*v1.Task
	tasks    map[string]taskState
	problems []string
}

// taskState distinguishes a restarted task from an untouched one.
type taskState struct {
	uid      int64
	service  string
	slot     int
	process  string // PID and start time
	restarts int
	count    int64 // answers of the process so far
}

func (s *observation) complain(format string, args ...any) {
	s.problems = append(s.problems, fmt.Sprintf(format, args...))
}

// observe compares the store with the model, and the machine with the store. It stops early where the rest would be meaningless.
func (w *nodeLife) observe(ctx context.Context) *observation {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	s := &observation{services: map[string]*v1.Service{}, tasks: map[string]taskState{}}
	if w.node.HasExited() {
		why := fmt.Sprintf("warren has ended by itself: %v", w.node.AwaitExit())
		s.complain("%s", why)
		return s
	}
	if why := w.node.unready(ctx); why != "" {
		s.complain("%s", why)
		return s
	}
	if err := s.read(ctx, w.node); err != nil {
		s.complain("%v", err)
		return s
	}
	if err := w.model.accept(s.services); err != nil {
		s.complain("%v", err)
		return s
	}
	s.checkServices()
	if len(s.problems) == 0 {
		s.checkMachine(ctx, w.node)
	}
	if len(s.problems) == 0 {
		for _, t := range s.objects {
			s.ask(ctx, w.node, t)
		}
	}
	return s
}

func (s *observation) read(ctx context.Context, n *node) error {
	all, revision, err := n.store.Only("Service", "Task").List(ctx)
	if err != nil {
		return err
	}
	s.revision = revision
	for _, o := range all {
		switch o := o.(type) {
		case *v1.Service:
			s.services[o.Metadata.Name] = o
		case *v1.Task:
			s.objects = append(s.objects, o)
		}
	}
	return nil
}

// checkServices checks that every service is as desired, by its status and by its tasks.
func (s *observation) checkServices() {
	tasks := map[string][]*v1.Task{}
	for _, t := range s.objects {
		tasks[t.Spec.Service] = append(tasks[t.Spec.Service], t)
		if s.services[t.Spec.Service] == nil {
			s.complain("task %s belongs to no service", t.Metadata.Name)
		}
	}
	for name, svc := range s.services {
		st, want := svc.Status, *svc.Spec.Replicas
		if st.ObservedGeneration != svc.Metadata.Generation || st.Desired != want || st.Tasks != want || st.Updated != want || st.Ready != want {
			s.complain("service %s of generation %d wants %d tasks, its status is %s", name, svc.Metadata.Generation, want, asJSON(st))
		}
		if len(tasks[name]) != want {
			s.complain("service %s wants %d tasks and has %d", name, want, len(tasks[name]))
		}
		slots := map[int]bool{}
		for _, t := range tasks[name] {
			slots[t.Spec.Slot] = true
			s.checkTask(t, svc)
		}
		if len(slots) != len(tasks[name]) {
			s.complain("service %s has two tasks in one slot", name)
		}
	}
}

func (s *observation) checkTask(t *v1.Task, svc *v1.Service) {
	switch {
	case !t.Metadata.Deleted.IsZero():
		s.complain("task %s is being deleted", t.Metadata.Name)
	case t.Metadata.Owner.UID != svc.Metadata.UID:
		s.complain("task %s belongs to an earlier service %s", t.Metadata.Name, t.Spec.Service)
	case asJSON(t.Spec.TaskTemplate) != asJSON(svc.Spec.TaskTemplate):
		s.complain("task %s has an old template", t.Metadata.Name)
	case t.Status.Phase != v1.TaskRunning || !t.Status.Ready || t.Status.PID == 0:
		s.complain("task %s does not run: %s", t.Metadata.Name, asJSON(t.Status))
	}
}

// answer is what the server in a task says about itself.
type answer struct {
	Task, Service, Node string
	Count               int64
	Env                 []string
}

// ask queries the server in a task and records what identifies its process.
func (s *observation) ask(ctx context.Context, n *node, t *v1.Task) {
	name := t.Metadata.Name
	got, err := n.get(ctx, t.Status.Address)
	if err != nil {
		s.complain("task %s does not answer: %v", name, err)
		return
	}
	version := versionName + "=" + t.Spec.Env[0].Value
	if got.Task != name || got.Service != t.Spec.Service || got.Node != "n1" || !slices.Contains(got.Env, version) {
		s.complain("at the address of task %s of %s answers %s", name, version, asJSON(got))
		return
	}
	process, err := processOf(t.Status.PID)
	if err != nil {
		s.complain("task %s: %v", name, err)
	}
	s.tasks[name] = taskState{uid: t.Metadata.UID, service: t.Spec.Service, slot: t.Spec.Slot, process: process,
		restarts: t.Status.Restarts, count: got.Count}
}

// get connects from the host's network namespace.
func (n *node) get(ctx context.Context, address string) (got answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	transport := &http.Transport{DisableKeepAlives: true, DialContext: n.Dial}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+net.JoinHostPort(address, "8080")+"/?format=json", nil)
	if err != nil {
		return got, err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return got, err
	}
	defer response.Body.Close()
	return got, json.NewDecoder(response.Body).Decode(&got)
}

// processOf returns the PID with the start time, which together identify a process.
func processOf(pid int) (string, error) {
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return "", err
	}
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	if len(fields) < 20 || fields[0] == "Z" {
		return "", fmt.Errorf("process %d has ended", pid)
	}
	return fmt.Sprintf("%d since %s", pid, fields[19]), nil
}
