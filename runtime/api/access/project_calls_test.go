package access

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestEveryCallAndRouteHasALimit(t *testing.T) {
	want := map[string]bool{"/v2/": true, "/hooks/git/": true} // these come before the server's mux
	files, _ := filepath.Glob("../server/*.go")
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`\b(?:route\(\w+, |\.Handle(?:Func)?\()"([^"]+)"`).FindAllSubmatch(text, -1) {
			want[string(m[1])] = want[string(m[1])] || !strings.HasSuffix(name, "_test.go")
		}
	}
	for name, isServed := range want {
		if _, ok := routes[name]; isServed && !ok {
			t.Errorf("%s is not in project_calls.go: confine it to projects, or refuse it", name)
		}
	}
	a := Authorizer{OnDenied: func(Caller, error) {}}
	check := func(name string, l limit, err error) {
		if (err == nil) != l.isAllowed || err != nil && strings.Contains(err.Error(), "role") {
			t.Errorf("%s: error = %v, want allowed = %v, and no advice of a role", name, err, l.isAllowed)
		}
	}
	for name, l := range routes {
		if !want[name] {
			t.Errorf("project_calls.go lists %s, which is not served", name)
		}
		check(name, l, sam.CheckRoute(name))
	}
	for name, c := range calls {
		check(name, c.limit, a.Authorize(t.Context(), sam, name))
	}
}

var sam = Caller{Name: "sam", Role: v1.RoleProjectOperator, Project: "shop", User: true}

func digestLike(c string) string { return "sha256:" + strings.Repeat(c, 64) }

// twoProjects has shop and blog. An admin has made shop-root privileged, and blog runs shop/shared.
func twoProjects(t *testing.T) *Authorizer {
	t.Helper()
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.Spec.ID = "c1"
	cluster.Spec.NodeSettings = []v1.NodeSettingsRule{{Set: v1.NodeSettings{RegistryLogins: []string{"corp.example=login"}}}}
	objects := []meta.Object{cluster}
	for name, image := range map[string]string{"shop-web": "shop/web:1", "shop-root": "shop/root:1", "shop-cache": "redis:7",
		"blog-web": "private.example/blog:1", "blog-shared": "shop/shared:1", "blog-proxy": "nginx:1"} {
		project, _, _ := strings.Cut(name, "-")
		s, task, volume := meta.New[v1.Service](name), meta.New[v1.Task](name+"-1-1"), meta.New[v1.Volume](name)
		s.Spec.Image, s.Spec.Privileged, s.Spec.Networks = image, name == "shop-root", []string{project + "-default"}
		s.Spec.Mounts, s.Spec.Capabilities.Drop = []v1.Mount{{Path: "/data", Volume: name}}, []string{"NET_RAW"}
		if project == "blog" {
			s.Spec.ImageCredentials = "blog-login"
		}
		if name == "blog-web" {
			s.Status.Image.Digest = digestLike("d")
		}
		task.Spec.Service, task.Spec.TaskTemplate = name, s.Spec.TaskTemplate
		s.Metadata.Annotate(v1.AnnotationProject, project)
		volume.Metadata.Annotate(v1.AnnotationProject, project)
		objects = append(objects, s, task, volume)
	}
	for name, digest := range map[string]string{"docker.io/shop/web:1": digestLike("a"), "docker.io/blog/app:1": digestLike("b")} {
		i := meta.New[v1.ImageCopy]("copy-" + digest[7:8])
		i.Spec = v1.ImageCopySpec{Name: name, Digest: digest, Imported: true}
		objects = append(objects, i)
	}
	a := &Authorizer{Store: memstore.New(), OnDenied: func(Caller, error) {}}
	for _, o := range objects {
		if _, err := a.Store.Commit(t.Context(), store.CreateOp(o)); err != nil {
			t.Fatal(err)
		}
	}
	return a
}

// keptLogs is a node with the logs of two removed tasks, and a registry in which every tag means one digest.
type keptLogs struct{ Machines }

func (keptLogs) TargetNode(context.Context) string { return "" }

func (keptLogs) ResolveImage(context.Context, string) (string, error) { return digestLike("c"), nil }

func (keptLogs) ListLogs(context.Context, *rpc.LogQuery) (*rpc.ListLogsResponse, error) {
	log := func(service string) *rpc.TaskLog {
		return &rpc.TaskLog{Id: "n/" + service + "-1-0@1", Name: service + "-1-0", Workload: &rpc.Key{Kind: "Service", Name: service}}
	}
	return &rpc.ListLogsResponse{Logs: []*rpc.TaskLog{log("shop-web"), log("blog-web"), log("shop-gone"), log("blog-gone")}}, nil
}

func TestRequestsStayWithinProjects(t *testing.T) {
	a := twoProjects(t)
	type message = proto.Message
	const tasks, otherTasks = "shop-web-1-1 shop-web-1-1_sidecar", "blog-web-1-1 shop-root-1-1 shop-web-1-1_/../blog-web-1-1 none"
	const images, otherImages = "shop/web:2 shop-api shop/new m:7070/shop/web", "blog/app:1 shop redis:7 shop/shared shop/root ghcr.io/shop/web"
	const data, otherData = "shop-web-7 shop-gone-7 restore.shop-web-7", "blog-web-7 blog-gone-7 restore.blog-web-7 shop-/../blog-web-7"
	readable := "shop/web:1 redis:7 nginx:1 shop/web@" + digestLike("a")
	unreadable := "blog/app:2 private.example/blog:1 corp.example/any " + digestLike("a") +
		" shop/web@" + digestLike("b") + " redis@" + digestLike("d")
	backup := func(data string) string { return "/backups/warren-c1-" + data + "-20260102T030405Z.volume" }
	cases := []struct {
		method           string
		request          func(string) message
		allowed, refused string
	}{
		{rpc.Warren_Exec_FullMethodName, func(s string) message { return &rpc.ExecRequest{Start: &rpc.ExecStart{Task: s}} }, tasks, otherTasks},
		{rpc.Warren_Forward_FullMethodName,
			func(s string) message { return &rpc.ForwardRequest{Start: &rpc.ForwardStart{Task: s}} }, tasks, otherTasks},
		{rpc.Warren_ReadFiles_FullMethodName, func(s string) message { return &rpc.ReadFilesRequest{Task: s} }, tasks, otherTasks},
		{rpc.Warren_WriteFiles_FullMethodName,
			func(s string) message { return &rpc.WriteFilesRequest{Start: &rpc.WriteFilesStart{Task: s}} }, tasks, otherTasks},
		{rpc.Fences_Refusals_FullMethodName, func(s string) message { return &rpc.RefusalsRequest{Task: s} }, tasks, "blog-web-1-1"},
		{rpc.Warren_Logs_FullMethodName, func(s string) message { return &rpc.LogsRequest{Task: s} },
			tasks + " shop-root-1-1 shop-web-1-0 n/shop-web-1-0@1 n/shop-gone-1-0@1",
			"blog-web-1-1 blog-web-1-0 n/blog-web-1-0@1 n/blog-gone-1-0@1 blog-web-1-0@1 shop-web-1-1_/blog-web-1-1"},
		{rpc.TaskLogs_ListLogs_FullMethodName,
			func(s string) message { return &rpc.LogQuery{Of: &rpc.Key{Name: s}, Revision: "1"} }, "shop-web", "blog-web"},
		{rpc.TaskLogs_LastLines_FullMethodName,
			func(s string) message { return &rpc.LogQuery{Of: &rpc.Key{Name: s}, Revision: "1"} }, "shop-web", "blog-web"},
		{rpc.Warren_Why_FullMethodName, func(s string) message {
			kind, name, _ := strings.Cut(s, "/")
			return &rpc.WhyRequest{Key: &rpc.Key{Kind: kind, Name: name}}
		}, "Service/shop-web Task/shop-web-1-1 Task/shop-web-1-0 Service/shop-gone Set/shop",
			"Service/blog-web Task/blog-web-1-1 Task/blog-web-1-0 Service/blog-gone Set/blog Node/shop-1 BackupTarget/shop"},

		{rpc.Warren_ImportImage_FullMethodName, func(s string) message { return &rpc.ImportImageRequest{Name: s} }, images, otherImages},
		{rpc.Layers_Find_FullMethodName, func(s string) message { return &rpc.FindLayersRequest{Digests: []string{s}} }, digestLike("a"), ""},
		{rpc.Layers_Hold_FullMethodName, func(s string) message { return &rpc.HoldLayersRequest{Digests: []string{s}} }, digestLike("a"), ""},
		{rpc.Warren_RemoveImage_FullMethodName,
			func(s string) message { return &rpc.RemoveImageRequest{Image: s} }, images, otherImages + " " + digestLike("a")},
		{rpc.Warren_PinImage_FullMethodName, func(s string) message { return &rpc.PinImageRequest{Image: s} }, images, otherImages},
		{rpc.Warren_TagImage_FullMethodName,
			func(s string) message { return &rpc.TagImageRequest{Image: "shop/web:1", Name: s} }, images, otherImages},
		{rpc.Warren_TagImage_FullMethodName,
			func(s string) message { return &rpc.TagImageRequest{Image: s, Name: "shop/new"} }, readable, unreadable},
		{rpc.Tags_ResolveImage_FullMethodName, func(s string) message { return &rpc.ResolveImageRequest{Image: s} }, readable, unreadable},
		{rpc.Bundles_Export_FullMethodName,
			func(s string) message { return &rpc.ExportImagesRequest{Images: []string{"shop/web:1", s}} }, readable, unreadable},
		{rpc.Warren_PullImage_FullMethodName,
			func(s string) message {
				return &rpc.PullImageRequest{Image: s, Digest: digestLike("c"), Registry: true}
			},
			"redis:7 unused:1", "nginx:1 " + unreadable},
		{rpc.Warren_PullImage_FullMethodName,
			func(s string) message {
				return &rpc.PullImageRequest{Image: "redis:7", Digest: digestLike(s), Registry: true}
			}, "c", "a b"},
		{rpc.Warren_PullImage_FullMethodName,
			func(s string) message { return &rpc.PullImageRequest{Image: "shop/web:1", Digest: digestLike(s)} }, "a", "b c"},

		{rpc.Volumes_ListSnapshots_FullMethodName,
			func(s string) message { return &rpc.ListSnapshotsRequest{Volume: s} }, "shop-web", "blog-web data/blog-web-7"},
		{rpc.Volumes_Snapshot_FullMethodName, func(s string) message { return &rpc.SnapshotRequest{Volume: s} }, "shop-root", "blog-web"},
		{rpc.Volumes_RemoveSnapshot_FullMethodName, func(s string) message { return &rpc.SnapshotRequest{Volume: s} }, "shop-web", "blog-web"},
		{rpc.Volumes_RestoreSnapshot_FullMethodName,
			func(s string) message { return &rpc.SnapshotRequest{Volume: s} }, "shop-web", "blog-web shop-root"},
		{rpc.VolumeData_HasData_FullMethodName, func(s string) message { return &rpc.DataRequest{Data: s} }, data, otherData},
		{rpc.VolumeData_RemoveKept_FullMethodName, func(s string) message { return &rpc.DataRequest{Data: s} }, data, otherData},
		{rpc.VolumeData_CompareUpload_FullMethodName,
			func(s string) message { return &rpc.CompareUploadRequest{Data: s} }, "shop-web-7", otherData},
		{rpc.VolumeBackups_Save_FullMethodName, func(s string) message { return &rpc.SaveVolumeRequest{Data: s} }, data, otherData},
		{rpc.VolumeBackups_Save_FullMethodName,
			func(s string) message { return &rpc.SaveVolumeRequest{Data: "shop-web-7", Directory: s} }, "", "/mnt"},
		{rpc.VolumeBackups_Put_FullMethodName,
			func(s string) message { return &rpc.PutBackupRequest{Start: &rpc.PutBackupStart{Data: s}} }, data, otherData + " shop-root-7"},
		{rpc.VolumeBackups_Put_FullMethodName,
			func(s string) message {
				return &rpc.PutBackupRequest{Start: &rpc.PutBackupStart{Data: "shop-web-7", Directory: s}}
			}, "", "/mnt"},
		{rpc.VolumeBackups_Read_FullMethodName, func(s string) message { return &rpc.ReadBackupRequest{File: s} },
			backup("shop-web-7") + " .warren-c1-shop-web-7-unfinished", backup("blog-web-7") + " /backups/other.volume"},
		{rpc.VolumeRestores_Room_FullMethodName,
			func(s string) message { return &rpc.RestoreRoomRequest{Data: s} }, data, otherData + " shop-root-7"},
		{rpc.VolumeRestores_Room_FullMethodName,
			func(s string) message { return &rpc.RestoreRoomRequest{Data: "shop-web-7", Staged: s} }, data, otherData},
		{rpc.VolumeRestores_List_FullMethodName,
			func(s string) message { return &rpc.ListRestorableRequest{Volume: s} }, "shop-web shop-gone", "blog-web blog-gone"},
		{rpc.VolumeRestores_Stage_FullMethodName,
			func(s string) message { return &rpc.StageRestoreRequest{Volume: s, Staged: "restore.shop-web-7"} }, "shop-web", "blog-web"},
		{rpc.VolumeRestores_Stage_FullMethodName,
			func(s string) message { return &rpc.StageRestoreRequest{Volume: "shop-web", Staged: s} }, data, otherData},
	}
	tested := map[string]bool{}
	for _, x := range cases {
		tested[x.method] = true
		try := func(value string) error {
			return a.Confine(sam.Context(t.Context()), x.method, keptLogs{}, func(_ context.Context, c *Confinement) error {
				return c.Request(x.request(value))
			})
		}
		for value := range strings.FieldsSeq(x.allowed) {
			if err := try(value); err != nil {
				t.Errorf("%s {%v}: %v", x.method, x.request(value), err)
			}
		}
		for value := range strings.FieldsSeq(x.refused) {
			err := try(value)
			leaks := strings.Contains(fmt.Sprint(err), "blog") && !strings.Contains(value, "blog")
			if leaks || !errors.Is(err, store.ErrForbidden) && !errors.Is(err, store.ErrNotFound) {
				t.Errorf("%s {%v}: error = %v, want a refusal that names nothing of others", x.method, x.request(value), err)
			}
		}
	}
	for method, l := range calls {
		if l.request != nil && !tested[method] {
			t.Errorf("the check of %s has no case here", method)
		}
	}
}

type otherNode struct{ keptLogs }

func (otherNode) TargetNode(context.Context) string { return "w" }

// TestLayersAreNotPassedOn matters since the other node would answer with the rights of a manager.
func TestLayersAreNotPassedOn(t *testing.T) {
	a := twoProjects(t)
	for method, request := range map[string]proto.Message{
		rpc.Layers_Find_FullMethodName: &rpc.FindLayersRequest{}, rpc.Layers_Hold_FullMethodName: &rpc.HoldLayersRequest{},
	} {
		err := a.Confine(sam.Context(t.Context()), method, otherNode{}, func(_ context.Context, c *Confinement) error { return c.Request(request) })
		if !errors.Is(err, store.ErrForbidden) {
			t.Errorf("%s: error = %v, want a refusal", method, err)
		}
	}
}

func TestAnswersStayWithinProjects(t *testing.T) {
	a := twoProjects(t)
	logs, _ := keptLogs{}.ListLogs(t.Context(), nil)
	history := func(name string, earlier int64) *rpc.HistorySeries {
		key := meta.Key{Kind: v1.ServiceKind.Name, Name: name}
		o, _ := a.Store.Get(t.Context(), key)
		return &rpc.HistorySeries{Of: rpc.ToKey(key), Uid: o.Meta().UID - earlier, Template: strings.Repeat("blog", int(earlier))}
	}
	answers := map[string]proto.Message{
		rpc.UsageHistory_History_FullMethodName: &rpc.HistoryResponse{Series: []*rpc.HistorySeries{history("shop-web", 0),
			history("shop-web", 1), history("blog-web", 0), {Of: &rpc.Key{Kind: v1.JobKind.Name, Name: "shop-gone"}, Template: "blog"}}},
		rpc.TaskLogs_LastLines_FullMethodName: &rpc.LastLinesResponse{Log: logs.Logs[1], Lines: []string{"blog"},
			Gaps: []string{"the logs of shop-web-1-1 and blog-web-1-1 cannot be read"}},
		rpc.TaskLogs_ListLogs_FullMethodName: logs,
		rpc.Warren_Why_FullMethodName: &rpc.WhyResponse{Lines: []string{"displaced by task blog-web-1-1",
			"  shop-web-1-1 wrote: shop", "  blog-web-1-1_init wrote: the password of the blog"}},
		rpc.Warren_Usage_FullMethodName: &rpc.UsageResponse{Tasks: []*rpc.TaskUsage{{Name: "shop-web-1-1", Service: "shop-web"},
			{Name: "blog-web-1-1", Service: "blog-web"}, {Name: "blog-job.1"}}},
		rpc.Warren_ListImages_FullMethodName: &rpc.ListImagesResponse{Images: []*rpc.Image{{Name: "docker.io/shop/web:1"},
			{Name: "docker.io/blog/app:1"}, {Name: "private.example/blog:1"}, {Name: digestLike("b"), Status: "blog"}}},
		rpc.Warren_WatchPulls_FullMethodName: &rpc.WatchPullsResponse{Pulls: []*rpc.Pull{{Name: "docker.io/shop/web:1"},
			{Name: "private.example/blog:1"}}},
	}
	for method, l := range calls {
		if l.answer == nil {
			continue
		}
		err := a.Confine(sam.Context(t.Context()), method, keptLogs{}, func(_ context.Context, c *Confinement) error {
			c.Answer(answers[method])
			return fmt.Errorf("task blog-web-1-1 uses it: %w; available: warren-c1-blog-gone-7", host.ErrNoFile)
		})
		if text := fmt.Sprint(answers[method]); strings.Contains(text, "blog") || !strings.Contains(text, "shop") {
			t.Errorf("%s answers %s", method, text)
		}
		if !errors.Is(err, host.ErrNoFile) || strings.Contains(err.Error(), "blog") {
			t.Errorf("%s: error = %v", method, err)
		}
	}
}

func TestWhyLeavesToAdminsWhatOnlyTheyMayRun(t *testing.T) {
	for command, prefix := range map[string]string{
		"why node/n1   # shows how to fix it": "ask an administrator to run ",
		"why backuptarget/offsite":            "ask an administrator to run ",
		"node uncordon n1":                    "ask an administrator to run ",
		"why service/shop-web":                "",
		"describe node/n1":                    "",
	} {
		r := &rpc.WhyResponse{Lines: []string{"try: warrenctl " + command}}
		err := twoProjects(t).Confine(sam.Context(t.Context()), rpc.Warren_Why_FullMethodName, keptLogs{},
			func(_ context.Context, c *Confinement) error {
				c.Answer(r)
				return nil
			})
		if want := "try: " + prefix + "warrenctl " + command; err != nil || r.Lines[0] != want {
			t.Errorf("got %q, %v; want %q", r.Lines[0], err, want)
		}
	}
}
