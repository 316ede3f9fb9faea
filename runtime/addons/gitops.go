package addons

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	controllers "warren.io/warren/controllers/addons/gitops"
	setcontroller "warren.io/warren/controllers/addons/gitops/sets"
	"warren.io/warren/runtime/addons/gitops"
	"warren.io/warren/runtime/addons/gitops/bundles"
	"warren.io/warren/runtime/addons/gitops/git"
	"warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/cluster/leader"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/dial"
	"warren.io/warren/runtime/node"
	"warren.io/warren/runtime/node/cluster"
	"warren.io/warren/runtime/node/images"
	"warren.io/warren/runtime/node/machine/settings"
	"warren.io/warren/runtime/node/part"
	"warren.io/warren/runtime/policy/nodesettings"
	"warren.io/warren/runtime/store"
)

// newGitOps applies the revisions of sets, which come from git repositories, bundles and the kiosk directory.
func newGitOps(n *node.Node) node.Addon {
	g := gitOps{n, newSyncCounter()}
	n.Metrics.Registry.MustRegister(g.syncs)
	n.Hosts.Repositories.SetObjects = func(ctx context.Context, set *v1.Set) ([]meta.Object, error) {
		return g.sets(n.Service.Store).KeptObjects(ctx, set)
	}
	if n.ManifestsDir != "" {
		n.Parts.Health.Set("manifests", errors.New("not read yet"))
	}
	contracts := control.ContractsOf(setcontroller.Controller{}, controllers.Controller{}, controllers.Cache{}, controllers.Bundles{})
	return node.Addon{
		Contracts: append(contracts, directoryWriters...),
		Leader:    g.controllers,
		Parts:     g.parts,
		API:       func(c *server.Config) { c.Bundles, c.GitHook = g, g.handleWebhook },
		Upstreams: g.upstreams,
	}
}

// directoryWriters are no controllers, because the directories of --manifests and --bundles lie on one manager, which
// need not lead.
var directoryWriters = []control.Contract{
	{
		Name: "kiosk", Runs: control.OnManagers,
		Reads: []control.Input{{Kind: "Set"}}, Commits: []string{"Set.spec", "SetRevision"},
	},
	{
		Name: "bundle-files", Runs: control.OnManagers,
		Reads: []control.Input{{Kind: "Set"}, {Kind: "Bundle"}}, Commits: []string{"Set.spec", "SetRevision", "Bundle.status"},
	},
}

type gitOps struct {
	*node.Node
	syncs *prometheus.CounterVec
}

func newSyncCounter() *prometheus.CounterVec {
	results := []string{"Applied", "Refused", "Unreachable", "Pending", "Unhealthy", "Unconfirmed"}
	c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "warren_gitsource_syncs_total",
		Help: "Looks at git repositories, counted by the leader: " + strings.Join(results, ", ") + "."}, []string{"result"})
	for _, r := range results {
		c.WithLabelValues(r)
	}
	return c
}

// sets returns where this manager keeps the revisions of sets.
func (g gitOps) sets(in store.Store) sets.Store {
	return sets.Store{Store: in, Admit: g.ControlPlane.Admit, OpenSecrets: g.Secrets.Prepare, Node: g.Self.Name, Now: time.Now}
}

func (g gitOps) controllers(term leader.Term) []control.Controller {
	count := func(result string) { g.syncs.WithLabelValues(result).Inc() }
	all := g.sets(term.Store)
	all.OnResult = func(set *v1.Set, reason string) {
		g.Log.Info("revision of a set", "set", set.Metadata.Name, "revision", set.Spec.Wanted.Name, "result", reason)
		if set.Metadata.Owner.Kind == v1.GitSourceKind.Name {
			count(reason)
		}
	}
	repositories := &gitops.Repositories{Dir: filepath.Join(g.DataDir, "git"), Sets: all, Allowed: g.mayRead, OnSync: count}
	return []control.Controller{
		setcontroller.Controller{Applier: all, Memory: &setcontroller.Memory{}, StableTime: v1.DefaultHealthyTime, FindImage: term.FindImage},
		controllers.Controller{Repositories: repositories},
		controllers.Cache{Repositories: repositories},
		controllers.Bundles{},
	}
}

// mayRead allows repositories on this machine where tasks may mount files, too.
func (g gitOps) mayRead(dir string) error {
	for _, allowed := range g.Settings.HostPaths.Or(g.HostPaths) {
		if strings.HasPrefix(dir+"/", strings.TrimSuffix(allowed, "/")+"/") {
			return nil
		}
	}
	return fmt.Errorf("manager %s does not allow %s to be read; all managers have to: %s", g.Self.Name, dir,
		nodesettings.HostPathHint(g.Self.Name, dir))
}

func (g gitOps) parts() (all []part.Part) {
	if g.Self.IsWorker() {
		g.ignoreDirectories()
		return nil
	}
	if g.BundlesDir != "" {
		all = append(all, part.Part{Name: "bundles", Run: func(ctx context.Context) error {
			d := bundles.Dir{Applier: g.bundleApplier(), Path: g.BundlesDir}
			return d.Run(ctx)
		}})
	}
	if g.ManifestsDir == "" {
		g.setManifestsApplied(nil) // it may have had a directory before
		return all
	}
	return append(all, part.Part{Name: "manifests", Run: g.runKiosk})
}

func (g gitOps) ignoreDirectories() {
	for flag, dir := range map[string]string{"--manifests": g.ManifestsDir, "--bundles": g.BundlesDir} {
		if dir != "" {
			g.Log.Info(flag+" is for managers; this node is a worker and ignores it", "dir", dir)
		}
	}
	if g.ManifestsDir != "" {
		g.Parts.Health.Set("manifests", nil)
	}
}

// runKiosk submits the manifests in the directory, after the first look at the images.
func (g gitOps) runKiosk(ctx context.Context) error {
	g.Images.Dir.Wait(ctx)
	kiosk := gitops.Kiosk{Path: g.ManifestsDir, OnFailure: g.ManifestsOnFailure, HealthTimeout: g.ManifestsHealthTimeout,
		Decryption: g.ManifestsDecryption, FollowsImages: g.ImagesDir != "",
		Sets: g.sets(g.Service.Store), Log: g.Log, Record: g.Events.As("manifests"),
		SetHealth: func(err error) {
			g.Parts.Health.Set("manifests", err)
			g.setManifestsApplied(err)
		}}
	return kiosk.Run(ctx)
}

func (g gitOps) setManifestsApplied(err error) {
	g.ControlPlane.SetCondition(v1.ConditionManifestsApplied, v1.SourceRefused, err)
}

func (g gitOps) bundleApplier() bundles.Applier {
	return bundles.Applier{
		Node: g.Self.Name, Cluster: g.Self.Cluster, KeysDir: g.Self.KeysDir(), Log: g.Log, Store: g.Service.Store, Sets: g.sets(g.Service.Store),
		Images: func() (host.ContentStore, error) {
			h, err := g.Hosts.Local()
			return images.RecordingHost{Host: h, Records: g.Hosts.ImageRecords}, err
		}, Dial: g.Service.Conns.DialNode, Record: g.Events.As("bundles"),
	}
}

// ApplyBundle implements server.Bundles.
func (g gitOps) ApplyBundle(ctx context.Context, from io.Reader) (rpc.AppliedBundle, error) {
	if err := g.Link.CheckManager(); err != nil {
		return rpc.AppliedBundle{}, err
	}
	a := g.bundleApplier()
	return a.Apply(ctx, from)
}

// ExportImages implements server.Bundles.
func (g gitOps) ExportImages(ctx context.Context, w io.Writer, images, without []string) error {
	h, err := g.Hosts.Local()
	if err != nil {
		return err
	}
	return h.ExportImages(ctx, w, images, without)
}

// handleWebhook takes the notification of a git server for a GitSource.
func (g gitOps) handleWebhook(ctx context.Context, name string, header http.Header, body io.Reader) error {
	if err := g.Link.CheckManager(); err != nil {
		return err
	}
	if _, err := g.Store.Get(ctx, cluster.Key); err != nil { // the API answers before there is a store
		return err
	}
	return gitops.HandleWebhook(ctx, g.Service.Store, g.Store, name, header, body)
}

// upstreams returns the repositories for which a proxy matters.
func (g gitOps) upstreams(ctx context.Context, s store.Store) (all []settings.Upstream, _ error) {
	sources, _, err := store.ListOf[*v1.GitSource](ctx, s, v1.GitSourceKind.Name)
	for _, o := range sources {
		at, _ := v1.ParseGitURL(o.Spec.URL)
		if isHTTP := at.Scheme == "http" || at.Scheme == "https"; !isHTTP || v1.IsSuspended(o) {
			continue
		}
		source := git.Source{URL: o.Spec.URL}
		if secret, err := s.Get(ctx, meta.Key{Kind: v1.SecretKind.Name, Name: o.Spec.Credentials}); err == nil {
			values, _ := v1.ValuesOf(store.Decrypt(secret, &g.Secrets.Keyring))
			source.SetLogin(values)
		}
		all = append(all, settings.Upstream{Name: "gitsource/" + o.Metadata.Name, Probe: func(ctx context.Context, c dial.ProxyConfig) error {
			return git.Probe(ctx, source, c)
		}})
	}
	return all, err
}
