package sim

import (
	"fmt"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// The networks change while nodes are away and leaders are replaced. Data stays, and a finished job stays finished.
func TestRenumber(t *testing.T) {
	networks := [][2]string{
		{"10.80.0.0/16", "10.81.0.0/16"},
		{"10.80.0.0/16", "172.20.0.0/24"},
		{"10.0.0.0/8", "172.20.0.0/16"}, // the subnets are in it, but too far from its start
		{"172.20.0.0/22", "10.0.0.0/16"},
	}
	for seed := range uint64(12) {
		w := twoEach(t, Config{Seed: seed, Managers: 1 + 2*int(seed%2)})
		writers := watchWriters(w)
		jobs := watchJobs(w)
		w.mustCommit(store.CreateOp(meta.New[v1.Volume]("db")))
		put(t, w, Service("db", "hello:1", 1, func(s *v1.Service) {
			withPort(s)
			s.Spec.Networks = []string{"shop"}
			s.Spec.Mounts = []v1.Mount{{Path: "/data", Volume: "db"}}
		}))
		jobs.put(simJob("once", "1s", "0", func(*v1.JobSpec) {}))
		advance(t, w, time.Minute)
		for i, to := range networks {
			node := (int(seed) + i) % len(w.nodes)
			w.Cut(node, w.upTo(time.Minute))
			excuseOneRestart(w)
			w.Configure(func(s *v1.ClusterSpec) { s.TaskNetwork, s.ServiceNetwork = to[0], to[1] })
			advance(t, w, w.upTo(200*time.Millisecond))
			w.managers.ReplaceLeader()
			w.nodes[(node+1)%len(w.nodes)].stop(w.upTo(20*time.Second), w.chance(500))
			advance(t, w, 2*time.Minute)
			if err := checkRenumbered(w); err != nil {
				t.Fatalf("seed %d, networks %v: %v", seed, to, err)
			}
		}
		if jobs.starts["once"] != 1 || writers.uses == 0 {
			t.Fatalf("seed %d: the job ran %d times, and the volume was written %d times",
				seed, jobs.starts["once"], writers.uses)
		}
		w.mustCommit(store.Op{Verb: store.Delete, Key: meta.Key{Kind: "Job", Name: "once"}, Guard: store.Any})
		settle(t, w, time.Minute)
	}
}

func excuseOneRestart(w *Cluster) {
	for _, n := range w.nodes {
		for _, name := range n.machine.Running() {
			n.excused[n.machine.Incarnation(name)]++
		}
	}
}

func checkRenumbered(w *Cluster) error {
	spec := w.check.times
	for _, n := range w.nodes {
		if mesh := n.machine.MeshConfig; mesh.Network.String() != spec.TaskNetwork || len(mesh.Peers) != len(w.nodes)-1 {
			return fmt.Errorf("%s has the mesh %+v", n.name, mesh)
		}
	}
	for _, t := range w.check.tasks {
		if serves(t) && !inNetwork(spec.TaskNetwork, t.Status.Address) {
			return fmt.Errorf("%s has the address %s", t.Key(), t.Status.Address)
		}
	}
	for _, v := range w.check.vips {
		if !inNetwork(spec.ServiceNetwork, v.Spec.Address) || len(v.Spec.Backends) == 0 {
			return fmt.Errorf("%s is %+v", v.Key(), v.Spec)
		}
	}
	return nil
}
