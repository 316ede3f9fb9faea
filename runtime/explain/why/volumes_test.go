package why

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// current makes a node one that knows of volumes.
func (r *rig) current(name string, state v1.NodeState) {
	r.node(name, state)
	o, err := r.mem.Get(r.t.Context(), meta.Key{Kind: "Node", Name: name})
	if err != nil {
		r.t.Fatal(err)
	}
	n := o.Clone().(*v1.Node)
	n.Status.Version = "0.2"
	r.put(n)
}

func (r *rig) volume(node string) {
	v := meta.New[v1.Volume]("db")
	v.SetDefaults()
	v.Status.Node, v.Status.Made = node, node != ""
	r.put(v)
}

func mounts(s *v1.Service) { s.Spec.Mounts = []v1.Mount{{Path: "/data", Volume: "db"}} }

// A service whose data is out of reach says where it is, and what to do.
func TestVolumes(t *testing.T) {
	r := newRig(t)
	r.current("n1", v1.NodeReady)
	r.as("user root", r.web(mounts))
	r.says("Service", "web", "service/web has 0 of 1 task ready, and the others cannot be created: volume db does not exist; create it: warrenctl create volume db")
	r.volume("")
	r.run("web-1-1")
	r.current("n2", v1.NodeReady)
	r.current("n1", v1.NodeDown)
	r.says("Service", "web", "service/web has 0 of 1 task ready: web-1-1 is on node n1, which is down: no heartbeat for 15s; its data is on that node, in volume db")
	r.says("Task", "web-1-1", "task/web-1-1 is on node n1, which is down: no heartbeat for 15s; its data is on that node, in volume db",
		"node n1 is down, and has volume db; the task resumes there when the node is back")
	r.as("user root", r.web(func(s *v1.Service) { s.Spec.Command = []string{"/other"} }))
	r.says("Task", "web-1-2", "task/web-1-2 is pending: no node fits: volume db is on node n1, which is down", "try: warrenctl help storage")
}

// An update stops the older task first, and the new one says that it waits for that.
func TestVolumeInUse(t *testing.T) {
	r := newRig(t)
	r.current("n1", v1.NodeReady)
	r.volume("n1")
	r.as("user root", r.web(mounts))
	r.run("web-1-1")
	r.as("user root", r.web(func(s *v1.Service) { s.Spec.Command = []string{"/other"} }))
	r.status("web-1-2", func(s *v1.TaskStatus) {
		s.Phase, s.Reason, s.Message = v1.TaskPreparing, v1.ReasonPrepared, "waits until web-1-1 has stopped, which writes volume db"
	})
	r.says("Task", "web-1-2", "task/web-1-2 is not running yet: node n1 has its image, and it waits until web-1-1 has stopped, which writes volume db")
	r.now = r.now.Add(time.Second)
	r.says("Task", "web-1-1", "task/web-1-1 was replaced by web-1-2 1s ago because the template of service web changed, and web-1-2 can write its volume only when it has stopped; "+
		`user root changed service/web: spec.command set to ["/other"] 1s ago (store revision 11)`)
}

// A task that only reads a volume makes way for want of room. One that writes it stops first, also if many may write.
func TestVolumeShared(t *testing.T) {
	for name, c := range map[string]struct {
		access   v1.VolumeAccess
		readOnly bool
		why      string
	}{
		"reads":        {v1.SingleWriter, true, "there is no room for web-1-2 beside it"},
		"many writers": {v1.ManyWriters, false, "web-1-2 starts only when it has stopped: the service writes a volume or a host path"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.current("n1", v1.NodeReady)
			v := meta.New[v1.Volume]("db")
			v.Spec.Access = c.access
			v.SetDefaults()
			v.Status.Node, v.Status.Made = "n1", true
			r.put(v)
			uses := func(s *v1.Service) { s.Spec.Mounts = []v1.Mount{{Path: "/data", Volume: "db", ReadOnly: c.readOnly}} }
			r.as("user root", r.web(uses))
			r.run("web-1-1")
			r.as("user root", r.web(func(s *v1.Service) { uses(s); s.Spec.Command = []string{"/other"} }))
			r.status("web-1-2", func(s *v1.TaskStatus) { s.Phase, s.Reason = v1.TaskPreparing, v1.ReasonPrepared })
			r.says("Task", "web-1-1", "task/web-1-1 was replaced by web-1-2 0s ago because the template of service web changed, and "+c.why+"; "+
				`user root changed service/web: spec.command set to ["/other"] 0s ago (store revision 11)`)
		})
	}
}

// After a recovery the data of a volume may lie on another node, or under another ID.
func TestStrayData(t *testing.T) {
	r := newRig(t)
	r.current("n1", v1.NodeReady)
	n := meta.New[v1.Node]("n2")
	n.Status.State, n.Status.Kept = v1.NodeReady, []v1.KeptData{{ID: "db-843", Form: v1.KeptStray}}
	r.put(n)
	v := meta.New[v1.Volume]("db")
	v.SetDefaults()
	r.put(v)
	r.says("Volume", "db", "volume/db may have the data db-843 on node n2, which no volume accounts for; "+
		"warrenctl volume adopt db db-843 takes it over, and warrenctl volume reset db starts it empty")
	v = meta.CloneOf(v)
	v.Status.Node, v.Status.Made = "n1", true
	v.Status.Conditions = meta.Conditions{{Type: v1.ConditionReady, Status: meta.False, Reason: "Problem", Message: "its data is lost"}}
	r.put(v)
	r.says("Volume", "db", "volume/db cannot be used on node n1: its data is lost", "db-843 on node n2", "try: warrenctl volume adopt db db-843 --node n2")
}
