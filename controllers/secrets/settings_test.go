package secrets

import (
	"cmp"
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
)

func TestProxyLoginGoesToSelectedNodes(t *testing.T) {
	cluster, login := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.Secret]("proxy")
	login.Spec.Content.Plain = v1.NewContent(v1.Values{"username": []byte("anna")}).Encode()
	cluster.Spec.NodeSettings = []v1.NodeSettingsRule{{
		Nodes: v1.NodeSelector{Constraints: []string{"node.name == n1"}},
		Set:   v1.NodeSettings{ProxyCredentials: "proxy"},
	}}
	for name, want := range map[string]int{"n1": 1, "n2": 0} {
		n := meta.New[v1.Node](name)
		n.Status.SealKey = "k1"
		c := Controller{Seal: sealer}
		snapshot := control.NewSnapshot(v1.Kinds, []meta.Object{cluster, login, n}, 1)
		tx := control.NewTx(snapshot, new(c.Contract()), controltest.Start)
		if _, err := c.Reconcile(t.Context(), tx, name); err != nil {
			t.Fatal(err)
		}
		if ops, err := tx.Ops(); err != nil || len(ops) != want {
			t.Errorf("deliveries for %s = %+v, %v, want %d", name, ops, err, want)
		}
		if got := nodesOf(snapshot, login.Key()); !slices.Equal(got, control.All) {
			t.Errorf("a new password triggers %q, want all", got)
		}
	}
	if got := rulesChanged(cluster, cluster); got != nil {
		t.Errorf("the same rules trigger %q, want none", got)
	}
}

func TestRegistryLoginGoesToNodesThatNeedIt(t *testing.T) {
	task := func(change func(*v1.Task)) *v1.Task {
		x := meta.New[v1.Task]("web-1-1")
		x.Spec.Node, x.Spec.Image = "n1", "r.example/web:1"
		change(x)
		return x
	}
	running, cronJob := task(func(*v1.Task) {}), meta.New[v1.CronJob]("nightly")
	cronJob.Status.Binding.Node, cronJob.Spec.JobTemplate.Image = "n1", "r.example/report:1"
	for name, c := range map[string]struct {
		status v1.NodeStatus
		has    meta.Object
		want   int
	}{
		"idle worker":       {},
		"manager":           {status: v1.NodeStatus{Role: v1.RoleManager}, want: 1},
		"task":              {has: running, want: 1},
		"sidecar":           {has: task(func(x *v1.Task) { x.Spec.Image, x.Spec.Sidecars = "web", []v1.Container{{Image: "r.example/log"}} }), want: 1},
		"other port":        {has: task(func(x *v1.Task) { x.Spec.Image = "r.example:5000/web:1" })},
		"mirrored registry": {has: task(func(x *v1.Task) { x.Spec.Image = "quay.io/shop/web:1" }), want: 1},
		"ended task":        {has: task(func(x *v1.Task) { x.Status.Phase = v1.TaskRejected })},
		"reported run":      {has: task(func(x *v1.Task) { x.Metadata.Annotate(v1.AnnotationRunUID, "7") })},
		"CronJob":           {has: cronJob, want: 1},
		"download ahead":    {status: v1.NodeStatus{ImageOrders: []v1.ImageOrder{{Image: "r.example/web:2"}}}, want: 1},
		"upgrade":           {status: v1.NodeStatus{UpgradeOrder: v1.UpgradeOrder{Image: "r.example/warren:1"}}, want: 1},
		"locked setting":    {status: v1.NodeStatus{Settings: v1.NodeSettingsStatus{Locked: []v1.SettingName{"registry-login"}}}, has: running},
		"not selected":      {status: v1.NodeStatus{Role: "other"}, has: running},
	} {
		cluster, login, n := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.Secret]("shop"), meta.New[v1.Node]("n1")
		login.Spec.Content.Plain = v1.NewContent(v1.Values{"username": []byte("anna")}).Encode()
		cluster.Spec.NodeSettings = []v1.NodeSettingsRule{
			{Set: v1.NodeSettings{RegistryMirrors: []string{"quay.io=https://r.example/v2/quay"}}},
			{Nodes: v1.NodeSelector{Constraints: []string{"node.role in (manager, worker)"}}, Set: v1.NodeSettings{RegistryLogins: []string{"r.example=shop"}}},
		}
		n.Status = c.status
		n.Status.SealKey, n.Status.Role = "k1", cmp.Or(c.status.Role, v1.RoleWorker)
		objects := []meta.Object{cluster, login, n}
		if c.has != nil {
			objects = append(objects, c.has)
		}
		controller := Controller{Seal: sealer}
		tx := control.NewTx(control.NewSnapshot(v1.Kinds, objects, 1), new(controller.Contract()), controltest.Start)
		if _, err := controller.Reconcile(t.Context(), tx, "n1"); err != nil {
			t.Fatal(err)
		}
		if ops, err := tx.Ops(); err != nil || len(ops) != c.want {
			t.Errorf("%s: deliveries = %+v, %v, want %d", name, ops, err, c.want)
		}
	}
}
