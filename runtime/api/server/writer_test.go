package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// naming returns the context of calls that name a release, unless that is "".
func naming(t *testing.T, release string) context.Context {
	if release == "" {
		return t.Context()
	}
	return metadata.AppendToOutgoingContext(t.Context(), rpc.ReleaseHeader, release)
}

// putAs writes an object in JSON as a program that names a release.
func (f *fixture) putAs(t *testing.T, release string, key meta.Key, object string, guard store.Revision) error {
	op := &rpc.Op{Key: rpc.ToKey(key), Json: []byte(object), Guard: guard}
	_, err := rpc.NewWarrenClient(f.raw(t)).Commit(naming(t, release), &rpc.CommitRequest{Ops: []*rpc.Op{op}})
	err, _ = rpc.FromStatus(err)
	return err
}

func objectJSON(key meta.Key, annotations, spec string) string {
	return fmt.Sprintf(`{"apiVersion":%q,"kind":%q,"metadata":{"name":%q,"annotations":{%s}},"spec":{%s}}`,
		meta.APIVersion, key.Kind, key.Name, annotations, spec)
}

func storedIn[P meta.Object](t *testing.T, f *fixture, key meta.Key) P {
	t.Helper()
	o, err := f.store.Get(t.Context(), key)
	if err != nil {
		t.Fatal(err)
	}
	return o.(P)
}

// aTarget returns an object with a field that the last release lacks, and how that release sees it.
func aTarget() (whole *v1.BackupTarget, seen string) {
	whole = meta.New[v1.BackupTarget]("nas")
	whole.Spec.ExcludeHostData = []string{"cache"}
	return whole, objectJSON(whole.Key(), `"note":"written"`, "")
}

func TestCommitKeepsWhatTheCallerCannotKnow(t *testing.T) {
	for release, keeps := range map[string]bool{"": true, "0.2.2": true, meta.LastRelease: true, meta.Release: false, "9.1": false} {
		f := serve(t, nil)
		whole, seen := aTarget()
		if err := f.putAs(t, release, whole.Key(), seen, commit(t, f.store, put(whole))); err != nil {
			t.Fatalf("release %q: %v", release, err)
		}
		is := storedIn[*v1.BackupTarget](t, f, whole.Key())
		if is.Metadata.Annotations["note"] == "" || (len(is.Spec.ExcludeHostData) > 0) != keeps {
			t.Errorf("release %q has stored %+v", release, is)
		}
	}
}

// A worker drops the fields of the status that it does not know, but only those of its Node are meant to go.
func TestCommitKeepsStatus(t *testing.T) {
	f := serve(t, nil)
	job, node := meta.New[v1.Job]("migrate"), meta.New[v1.Node]("n1")
	job.Status.UndoneIn, node.Status.DiskFull = "db", "the disk is full"
	commit(t, f.store, put(job), put(node))
	for _, key := range []meta.Key{job.Key(), node.Key()} {
		if err := f.putAs(t, meta.LastRelease, key, objectJSON(key, "", ""), store.Any); err != nil {
			t.Fatal(err)
		}
	}
	if storedIn[*v1.Job](t, f, job.Key()).Status.UndoneIn == "" || storedIn[*v1.Node](t, f, node.Key()).Status.DiskFull != "" {
		t.Error("the job has lost its status, or the node has kept its own")
	}
}

// overtaken is a store in which another write comes before the next commit.
type overtaken struct {
	store.Store
	by chan meta.Object
}

func (s overtaken) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	select {
	case o := <-s.by:
		if _, err := s.Store.Commit(ctx, put(o)); err != nil {
			return 0, err
		}
	default:
	}
	return s.Store.Commit(ctx, ops...)
}

func TestKeptFieldsAreTheLatest(t *testing.T) {
	other := make(chan meta.Object, 1)
	f := serve(t, func(c *Config) { c.Store = overtaken{c.Store, other} })
	whole, seen := aTarget()
	first, changed := commit(t, f.store, put(whole)), meta.CloneOf(whole)
	changed.Spec.ExcludeHostData = []string{"logs"}
	other <- changed
	if err := f.putAs(t, meta.LastRelease, whole.Key(), seen, store.Any); err != nil {
		t.Fatal(err)
	}
	if is := storedIn[*v1.BackupTarget](t, f, whole.Key()); is.Metadata.Annotations["note"] == "" || is.Spec.ExcludeHostData[0] != "logs" {
		t.Errorf("stored: %+v", is)
	}
	if err := f.putAs(t, meta.LastRelease, whole.Key(), seen, first); !errors.Is(err, store.ErrConflict) {
		t.Errorf("write of an earlier revision: %v", err)
	}
}

func TestRefusalNamesKeptFields(t *testing.T) {
	whole, _ := aTarget()
	err := writer{release: meta.LastRelease}.explainKept(invalidField(whole.Key(), "spec.url", "is wrong"), []store.Op{put(whole)})
	if !strings.Contains(err.Error(), "spec.excludeHostData, which a client of release "+meta.LastRelease+" cannot see") {
		t.Error(err)
	}
}

func TestOldCallerDropsNothing(t *testing.T) {
	const (
		image  = `"image":"db:1",`
		env    = `"env":[{"name":"A","value":"1"},{"name":"B","value":"2"}]`
		mounts = `"mounts":[{"volume":"data","path":"/data","readOnly":true}]`
		rule   = `"rules":[{"host":"a.test","service":"db","port":80`
	)
	service, ingress := meta.Key{Kind: "Service", Name: "db"}, meta.Key{Kind: "Ingress", Name: "db"}
	cluster := meta.Key{Kind: "Cluster", Name: v1.ClusterName}
	stored := map[meta.Key]string{
		service: objectJSON(service, `"note":"a"`, image+env+","+mounts),
		ingress: objectJSON(ingress, "", rule+`,"allow":{"addresses":["192.0.2.0/24"]}}]`),
		cluster: objectJSON(cluster, "", `"taskNetwork":"10.64.0.0/16","serviceNetwork":"10.65.0.0/16"`),
	}
	for name, c := range map[string]struct {
		key           meta.Key
		spec, dropped string
	}{
		"another image, without defaults": {service, `"image":"db:2",` + env + "," + mounts, ""},
		"one item less":                   {service, image + `"env":[{"name":"A","value":"1"}],` + mounts, ""},
		"an empty list":                   {service, image + env + `,"mounts":[]`, ""},
		"false":                           {service, image + env + "," + strings.Replace(mounts, "true", "false", 1), ""},
		"no list":                         {service, image + env, "spec.mounts,"},
		"no field of an item":             {service, image + env + `,"mounts":[{"volume":"data","path":"/data"}]`, "spec.mounts[].readOnly,"},
		"a rule for another host":         {ingress, strings.Replace(rule, "a.test", "b.test", 1) + "}]", "spec.rules[].allow,"},
		"default networks": {cluster, fmt.Sprintf(`"taskNetwork":%q,"serviceNetwork":%q`, v1.DefaultTaskNetwork, v1.DefaultServiceNetwork),
			"spec.serviceNetwork, spec.taskNetwork,"},
	} {
		t.Run(name, func(t *testing.T) {
			sent := objectJSON(c.key, "", c.spec)
			for way, write := range map[string]func(*fixture) error{
				"no header":     func(f *fixture) error { return f.putAs(t, "", c.key, sent, store.Any) },
				"an old header": func(f *fixture) error { return f.putAs(t, "0.2.5", c.key, sent, store.Any) },
				"PUT": func(f *fixture) error {
					code, text := f.site(t).send(t, "PUT /v1/"+c.key.Kind+"/"+c.key.Name, sent, "Warren-Release: 0.2.2")
					if code != http.StatusOK {
						return errors.New(text)
					}
					return nil
				},
			} {
				f := serve(t, func(cfg *Config) {
					o, err := v1.Kinds.Decode([]byte(stored[c.key]))
					if err != nil {
						t.Fatal(err)
					}
					o.SetDefaults()
					commit(t, cfg.Store, put(o))
					admitting(cfg)
				})
				err := write(f)
				isExplained := err != nil && strings.Contains(err.Error(), "would drop "+c.dropped) &&
					strings.Contains(err.Error(), rpc.ReleaseHeader+": "+meta.Release)
				if c.dropped == "" && err != nil || c.dropped != "" && !isExplained {
					t.Errorf("%s: error = %v, want it to drop %q", way, err, c.dropped)
				}
			}
		})
	}
}

// An apply sends a copy of the stored object, with the annotations that its release derives from a file.
func TestOldApplyDropsNoSetting(t *testing.T) {
	const setting = "compose.warren.io/container-name"
	f, s := serve(t, admitting), aService("db")
	s.Metadata.Annotations = map[string]string{setting: "db", v1.AnnotationPaused: "true"}
	commit(t, f.store, put(s))
	for _, name := range []string{setting, v1.AnnotationPaused} {
		copied := meta.CloneOf(storedIn[*v1.Service](t, f, s.Key()))
		delete(copied.Metadata.Annotations, name)
		data, _ := meta.Encode(copied)
		err := f.putAs(t, "0.2.5", s.Key(), string(data), copied.Metadata.Revision)
		if errors.Is(err, store.ErrForbidden) != (name == setting) {
			t.Errorf("without %s: %v", name, err)
		}
	}
}

func TestOldCallerCreatesAndPatches(t *testing.T) {
	f, key := serve(t, admitting), meta.Key{Kind: "Service", Name: "db"}
	if err := f.putAs(t, "", key, objectJSON(key, "", `"image":"db:1","env":[{"name":"A","value":"1"}]`), store.Any); err != nil {
		t.Fatal(err)
	}
	code, text := f.site(t).send(t, "PATCH /v1/services/db", `{"spec":{"env":null}}`,
		"Warren-Release: 0.2.2", "Content-Type: application/merge-patch+json")
	if code != http.StatusOK || len(storedIn[*v1.Service](t, f, key).Spec.Env) > 0 {
		t.Errorf("%d %s", code, text)
	}
}
