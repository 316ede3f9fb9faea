package gitops

import (
	"maps"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

func secretManifest(name, data string) string {
	return "apiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: " + name + "}\nspec: {stringData: {" + data + "}}\n"
}

// afterRollback runs a commit, and then has a second one with more files fail.
func afterRollback(t *testing.T, more func(*world) map[string]string, before ...map[string]string) *world {
	return newWorld(t).failSecondCommit(more, before...)
}

func (w *world) failSecondCommit(more func(*world) map[string]string, before ...map[string]string) *world {
	files := web("web:1")
	files["a.yaml"] = "apiVersion: warren.io/v1\nkind: Config\nmetadata: {name: a}\nspec: {data: {A: b}}\n"
	for _, more := range before {
		maps.Copy(files, more)
	}
	first := w.repo.Commit(files)
	w.write(func(s *v1.GitSource) { s.Spec.Prune = true })
	w.await("the first commit is applied", func(s *v1.GitSource) bool { return s.Status.Applied == first })
	w.runs(true)
	w.await("its services run", func(s *v1.GitSource) bool { return s.Status.Healthy == first })
	files = more(w)
	files["web.yaml"] = web("web:2")["web.yaml"]
	second := w.repo.Commit(files)
	w.sync()
	w.await("the second commit is applied", func(s *v1.GitSource) bool { return s.Status.Applied == second })
	w.runs(false)
	w.write(func(s *v1.GitSource) { s.Spec.HealthTimeout = meta.Duration(time.Second) })
	s := w.await("it is taken back, or cannot be", func(s *v1.GitSource) bool {
		return s.Status.Applied == first || strings.Contains(applies(s).Message, "cannot roll back")
	})
	if s.Status.Applied != first {
		w.t.Fatal(applies(s).Message)
	}
	return w
}

// Somebody has to tell of the failure.
func TestRollbackKeepsNewNotification(t *testing.T) {
	t.Parallel()
	w := afterRollback(t, func(*world) map[string]string {
		return map[string]string{"more.yaml": "apiVersion: warren.io/v1\nkind: Notification\nmetadata: {name: office}\n" +
			"spec: {site: shop, secret: office}\n---\n" + secretManifest("office", "url: 'https://office.invalid/'") + "---\n" +
			secretManifest("other", "a: b")}
	})
	if !w.has("Notification", "office") || !w.has("Secret", "office") || w.has("Secret", "other") {
		t.Fatal("want the notification, its secret, and no other")
	}
	w.repo.Git(w.repo.Work, "revert", "--no-edit", "HEAD")
	w.sync()
	w.until("a revert prunes them", func() bool { return !w.has("Notification", "office") && !w.has("Secret", "office") })
}

// The source stays, so the Secret that it has begun to use cannot be deleted.
func TestRollbackKeepsSecretOfOwnSource(t *testing.T) {
	t.Parallel()
	w := afterRollback(t, func(w *world) map[string]string {
		return map[string]string{"more.yaml": "apiVersion: warren.io/v1\nkind: GitSource\nmetadata: {name: site}\n" +
			"spec: {url: 'file://" + w.repo.Work + "', credentials: login, healthTimeout: 1s}\n---\n" +
			secretManifest("login", "token: one")}
	})
	if !w.has("Secret", "login") {
		t.Error("the credentials are gone")
	}
}

// The earlier token may have been revoked, and without one no later commit could be fetched.
func TestRollbackKeepsRotatedToken(t *testing.T) {
	t.Parallel()
	files := func(token string) map[string]string {
		return map[string]string{"more.yaml": secretManifest("login", "token: x, "+token+": x") + "---\n" + secretManifest("other", token+": x")}
	}
	w := afterRollback(t, func(w *world) map[string]string {
		w.write(func(s *v1.GitSource) { s.Spec.Credentials = "login" })
		return files("rotated")
	}, files("revoked"))
	for name, key := range map[string]string{"login": "rotated", "other": "revoked"} {
		o, err := w.store.Get(t.Context(), meta.Key{Kind: v1.SecretKind.Name, Name: name})
		if err != nil || !v1.HasKey(o, key) {
			t.Errorf("secret %s lacks the key %s (error: %v)", name, key, err)
		}
	}
}

// A revert would give a role back to people from whom the commit has taken it.
func TestRollbackKeepsTheRolesOfGroups(t *testing.T) {
	t.Parallel()
	files := func(role string) map[string]string {
		return map[string]string{"more.yaml": yamlOf("Cluster", v1.ClusterName,
			"singleSignOn: {issuer: 'https://id.example.com', clientID: warren, groups: [{group: staff, role: "+role+"}]}")}
	}
	w, cluster := newWorld(t), meta.New[v1.Cluster](v1.ClusterName)
	cluster.SetDefaults()
	if _, err := w.store.Commit(t.Context(), store.CreateOp(cluster)); err != nil {
		t.Fatal(err)
	}
	w.failSecondCommit(func(*world) map[string]string { return files("viewer") }, files("admin"))
	o, _ := w.store.Get(t.Context(), cluster.Key())
	if got := o.(*v1.Cluster).Spec.SingleSignOn.Groups[0].Role; got != v1.RoleViewer {
		t.Errorf("the group has the role %s again", got)
	}
}
