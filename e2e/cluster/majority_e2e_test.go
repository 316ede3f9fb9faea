//go:build e2e

package cluster

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-containerregistry/pkg/registry"
	"golang.org/x/crypto/ssh"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/store"
)

const (
	shopWeb = `{apiVersion: warren.io/v1, kind: Service, metadata: {name: web},
  spec: {image: "warren.io/hello:1", env: {VERSION: "1"}, mounts: [{volume: data, path: /data}]}}
---
`
	shopConfig = `{apiVersion: warren.io/v1, kind: Config, metadata: {name: %s, labels: {tier: front}},
  spec: {data: {version: "%d"}}}
---
`
	// noQuorum is in each refusal. A command that fails for another reason proves nothing.
	noQuorum = "no quorum: 1 of 3 managers reachable"
)

// minority is a cluster of three managers, of which m1 reaches the user's laptop but not the other two.
type minority struct {
	*harness.Cluster
	m1, m2, m3, laptop *harness.Node
	dir                string // with the files of the commands
	token              string // for another login
}

// TestMinorityReportsNoSuccess tries every verb, route and call that writes at a manager without a majority, while the
// others go on. It also checks that watches leave that manager, and that reads still work there.
func TestMinorityReportsNoSuccess(t *testing.T) {
	t.Parallel()
	c := newMinority(t)
	followers := map[string]*harness.Process{
		"config/late":            c.laptop.Begin("get", "configs", "--watch", "-o", "name"),
		"config/a condition met": c.laptop.Begin("wait", "config/a", "--for", "jsonpath={.spec.data.version}=2"),
	}
	c.Await("the laptop watches", func() bool { return strings.Contains(followers["config/late"].String(), "config/a") })
	local := c.m1.Begin("get", "configs", "--watch", "-o", "name")
	awaitEnds := c.watchByAPI()
	before := c.m1.ReadyTasks()

	c.route("add")
	c.Await("m1 knows that it is alone", func() bool { return strings.Contains(c.m1.Get("/readyz").Body, noQuorum) })
	c.m2.AwaitQuorum(c.m2, c.m3)
	c.m2.Apply(fmt.Sprintf(shopConfig, "a", 2) + fmt.Sprintf(shopConfig, "late", 1))

	var tries tries
	c.tryVerbs(&tries)
	c.tryRoutes(&tries)
	c.tryCalls(&tries)
	for _, read := range []string{
		"get configs", "describe service/web", "why service/web", "logs service/web", "events", "image list",
		"rollout history service/web", "set env service/web --list", "cluster status",
	} {
		tries.add(read, func() error { return c.run(c.m1, strings.Fields(read)...) })
	}
	tries.run(t)

	awaitEnds()
	for want, out := range followers {
		c.Await("the laptop has moved on, and prints "+want, func() bool { return strings.Contains(out.String(), want) })
	}
	// The context names m1 first, for which one of the two objects looks unchanged.
	harness.Must(c.T, c.run(c.laptop, "apply", "-f", "half.yaml"))
	if got := c.m2.Ctl("get", "config/a", "config/b", "-o", "jsonpath={.items[*].spec.data.version}"); strings.TrimSpace(got) != "1 2" {
		t.Errorf("the versions of a and b are %q, want 1 and 2", got)
	}

	c.Await("the watch on m1 says why it is silent", func() bool { return strings.Contains(local.String(), noQuorum+"; waiting") })
	c.route("del")
	c.Await("the watch on m1 goes on", func() bool { return strings.Contains(local.String(), "config/late") })
	c.CheckUntouched("m1 was cut off", before, c.m1.AwaitTasks(1, "m1"))
}

func newMinority(t *testing.T) *minority {
	c := &minority{Cluster: harness.New(t), dir: t.TempDir()}
	c.m1, c.m2, c.m3, c.laptop = c.Add("m1"), c.Add("m2"), c.Add("m3"), c.Add("laptop")
	c.laptop.Env = []string{"WARREN_SERVER=", "WARREN_CONFIG=" + filepath.Join(c.dir, "contexts.yaml")}
	c.m1.Env = []string{"EDITOR=true"}
	c.m1.StartCluster()
	c.m1.ImportImage(c.m1)
	c.m2.JoinAs("manager", c.m1)
	c.m3.JoinAs("manager", c.m1)
	c.m1.AwaitQuorum(c.m1, c.m2, c.m3)
	c.m1.AwaitNodes(v1.NodeReady, "m1", "m2", "m3")
	bePatient(c.m1)

	public, private, err := ed25519.GenerateKey(nil)
	harness.Must(c.T, err)
	key, err := ssh.MarshalPrivateKey(private, "")
	harness.Must(c.T, err)
	signer, err := ssh.NewPublicKey(public)
	harness.Must(c.T, err)
	harness.Must(c.T, os.Mkdir(filepath.Join(c.dir, "files"), 0o755))
	for name, content := range map[string]string{
		"old.yaml":     shopWeb + fmt.Sprintf(shopConfig, "a", 1),
		"half.yaml":    fmt.Sprintf(shopConfig, "a", 1) + fmt.Sprintf(shopConfig, "b", 2),
		"files/c.yaml": fmt.Sprintf(shopConfig, "c", 1),
		"key":          string(pem.EncodeToMemory(key)),
		"passphrase":   "a long passphrase for a test\n",
	} {
		harness.Must(c.T, os.WriteFile(filepath.Join(c.dir, name), []byte(content), 0o600))
	}
	c.m1.Apply(fmt.Sprintf(shopConfig, "b", 1) + fmt.Sprintf(`{apiVersion: warren.io/v1, kind: Volume, metadata: {name: data}, spec: {node: m1}}
---
{apiVersion: warren.io/v1, kind: Bundle, metadata: {name: site}, spec: {verify: [%q]}}`,
		strings.TrimSpace(string(ssh.MarshalAuthorizedKey(signer)))))
	harness.Must(c.T, c.run(c.m1, "apply", "-f", "old.yaml", "--set", "shop"))
	harness.Must(c.T, c.run(c.m1, "bundle", "create", "-f", "files", "--key", "key", "-o", "site.bundle"))
	c.m1.Ctl("node", "cordon", "m3")
	newToken := func(user string) string {
		return strings.TrimSpace(c.m1.Ctl("token", "create", "--role", "operator", "--user", user))
	}
	c.laptop.Ctl("login", c.m1.APIAddress(), "--token", newToken("anna"))
	c.token = newToken("ben")
	c.m1.AwaitTasks(1, "m1")
	c.m1.Ctl("volume", "snapshot", "data", "snapshot")
	c.serveRegistry()
	return c
}

// serveRegistry serves the image hello:1 on the loopback address of m1.
func (c *minority) serveRegistry() {
	content := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	pushAs(c.T, content, artifacts.HelloImage(c.T))
	c.m1.Serve("127.0.0.1:5000", content)
}

// route adds or deletes the routes that part m1 from the other managers.
func (c *minority) route(verb string) {
	for _, other := range []*harness.Node{c.m2, c.m3} {
		c.m1.Run("", "ip", "route", verb, "blackhole", other.Address.Addr().String()).Must()
	}
}

func (c *minority) command(on *harness.Node, args ...string) *exec.Cmd {
	cmd := on.Program(on.Binary("warrenctl"), args...)
	cmd.Dir = c.dir
	return cmd
}

// run runs warrenctl. Its error has the output.
func (c *minority) run(on *harness.Node, args ...string) error {
	if out, err := c.command(on, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// watchByAPI opens a watch at m1 over gRPC and one over HTTP. Its result checks that both end with the reason.
func (c *minority) watchByAPI() (awaitEnds func()) {
	ctx, cancel := context.WithTimeout(c.T.Context(), 2*harness.Timeout)
	s := c.m1.Store()
	batches := s.Only(v1.ConfigKind.Name).Watch(ctx, c.m1.Revision())
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://warren/v1/configs?watch=true", nil)
	harness.Must(c.T, err)
	lines, err := c.m1.HTTP().Transport.RoundTrip(request) //nolint:bodyclose // the result closes it
	harness.Must(c.T, err)
	return func() {
		defer cancel()
		defer s.Close()
		defer lines.Body.Close()
		var ended error
		for b := range batches {
			ended = b.Err
		}
		if err := refused(ended); err != nil {
			c.T.Errorf("the end of the watch over gRPC: %v", err)
		}
		last := ""
		for in := bufio.NewScanner(lines.Body); in.Scan(); {
			last = in.Text()
		}
		if !strings.HasPrefix(last, `{"error":`) || !strings.Contains(last, noQuorum) {
			c.T.Errorf("the watch over HTTP ends with %s", last)
		}
	}
}

// tries are checks that run in parallel.
type tries []func(*testing.T)

func (all *tries) add(name string, try func() error) {
	*all = append(*all, func(t *testing.T) {
		if err := try(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	})
}

func (all tries) run(t *testing.T) {
	var running sync.WaitGroup
	slots := make(chan struct{}, 8)
	for _, try := range all {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			try(t)
		})
	}
	running.Wait()
	t.Logf("%d commands, requests and calls", len(all))
}

var warnings = regexp.MustCompile(`warning: .*`)

// refused returns nil for the error of a manager without a majority.
func refused(err error) error {
	switch {
	case err == nil:
		return errors.New("it reports success")
	case !strings.Contains(warnings.ReplaceAllString(err.Error(), ""), noQuorum):
		return fmt.Errorf("it fails for another reason: %w", err)
	}
	return nil
}

func (c *minority) tryVerbs(tries *tries) {
	table, err := os.ReadFile("testdata/majority.txt")
	harness.Must(c.T, err)
	values := strings.NewReplacer("$SERVER", c.m1.APIAddress(), "$TOKEN", c.token, "$HELLO", artifacts.HelloTar)
	for line := range strings.Lines(string(table)) {
		if args := strings.Fields(values.Replace(line)); len(args) > 0 && args[0] != "#" && args[0] != "except" {
			tries.add("warrenctl "+strings.TrimSpace(line), func() error { return refused(c.run(c.m1, args...)) })
		}
	}
}

// machineRoutes help to get a majority back, and do not change the store.
var machineRoutes = []string{"/v1/nodes/{name}/restart", "/v1/nodes/{name}/reboot"}

// tryRoutes requests each operation of the OpenAPI document but GET. If a kind has an object, it writes that back.
func (c *minority) tryRoutes(tries *tries) {
	var document struct {
		Paths map[string]map[string]json.RawMessage `json:"paths"`
	}
	text := c.m1.Get("/v1/openapi.json").Body
	harness.Must(c.T, json.Unmarshal([]byte(text), &document))
	if document.Paths["/v1/apply"] == nil {
		c.T.Fatalf("the OpenAPI document has no route to apply: %.200s", text)
	}
	try := func(method, path, contentType, body string) {
		tries.add(method+" "+path, func() error { return refused(c.request(method, path, contentType, body)) })
	}
	parameter := regexp.MustCompile(`{\w+}`)
	for path, operations := range document.Paths {
		name, stored := "none", `{}`
		kind, _, _ := strings.Cut(strings.TrimPrefix(path, "/v1/"), "/")
		if found := harness.Items[json.RawMessage](c.m1, kind); len(found) > 0 {
			var o struct{ Metadata struct{ Name string } }
			harness.Must(c.T, json.Unmarshal(found[0], &o))
			name, stored = o.Metadata.Name, string(found[0])
		}
		url := parameter.ReplaceAllString(path, name)
		for method := range operations {
			switch method = strings.ToUpper(method); {
			case path == "/v1/services/{name}/rollout" && method == http.MethodGet: // its success is that of a write
				try(method, url, "", "")
			case method == http.MethodGet, method == "PARAMETERS", slices.Contains(machineRoutes, path):
			case path == "/v1/apply", path == "/v1/check":
				try(method, url, "application/yaml", fmt.Sprintf(shopConfig, "a", 1))
				try(method, url, "application/yaml", fmt.Sprintf(shopConfig, "a", 3))
			case method == http.MethodPost && path == url && name == "none":
				tries.add(method+" "+url, func() error {
					err := c.request(method, url, "application/json", `{"metadata": {"name": "new"}}`)
					if errors.Is(err, errInvalid) { // most kinds need a spec
						return nil
					}
					return refused(err)
				})
			case method == http.MethodPut, method == http.MethodPost && path == url:
				try(method, url, "application/json", stored)
			case method == http.MethodPatch:
				try(method, url, "application/merge-patch+json", `{}`)
				try(method, url, "application/merge-patch+json", `{"metadata": {"labels": {"new": "yes"}}}`)
			default:
				try(method, url, "", "")
			}
		}
	}
	try(http.MethodPost, "/v1/configs", "application/json", `{"metadata": {"name": "new"}}`)
	try(http.MethodDelete, "/v1/configs/late", "", "")
	try(http.MethodPost, "/v1/apply?dryRun=All", "application/yaml", fmt.Sprintf(shopConfig, "a", 1))
	// These are not in the document.
	try(http.MethodPost, "/hooks/git/site", "application/json", `{}`)
	manifest, err := artifacts.HelloImage(c.T).RawManifest()
	harness.Must(c.T, err)
	try(http.MethodPut, "/v2/shop/manifests/1", "application/vnd.oci.image.manifest.v1+json", string(manifest))
	try(http.MethodDelete, "/v2/shop/manifests/1", "", "")
}

var errInvalid = errors.New("the object is invalid")

// request returns nil for a success, and otherwise the answer as an error.
func (c *minority) request(method, path, contentType, body string) error {
	request, err := http.NewRequestWithContext(c.T.Context(), method, "http://warren"+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	if contentType != "" {
		request.Header.Set("Content-Type", contentType)
	}
	answer, err := c.m1.HTTP().Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	switch {
	case answer.StatusCode < http.StatusMultipleChoices:
		return nil
	case answer.StatusCode == http.StatusUnprocessableEntity:
		return fmt.Errorf("%w: %s", errInvalid, text)
	case answer.StatusCode != http.StatusServiceUnavailable:
		return fmt.Errorf("%s, want 503: %s", answer.Status, strings.ReplaceAll(string(text), noQuorum, "no quorum"))
	}
	return errors.New(string(text))
}

// otherCalls are the methods of gRPC that tryCalls leaves out, by the reason.
var otherCalls = map[string]string{
	"a verb of testdata/majority.txt calls it": `Membership.CreateToken Membership.Login Membership.Lock Bundles.Apply
		Warren.ImportImage Warren.RemoveImage Warren.PinImage Warren.TagImage Warren.PullImage Warren.Backup
		Volumes.RestoreSnapshot`,
	"it only reads": `Warren.Get Warren.List Warren.Watch Warren.Logs Warren.ListImages Warren.WatchPulls Warren.ReadFiles
		Warren.Usage Warren.Info Warren.Graph Warren.Why Audit.Read Bundles.Export Debug.Reports Deltas.FindBlobs
		Membership.Whoami Membership.Managers Tags.ResolveImage TaskLogs.ListLogs TaskLogs.LastLines Metrics.Scrape
		NodeOperations.Process NodeOperations.Log NodeOperations.Check Volumes.ListSnapshots VolumeData.HasData
		VolumeBackups.Read VolumeRestores.List Fences.Refusals Docker.Connect Layers.Find
		SignOn.IdentityProvider SignOn.Session UsageHistory.History`,
	"the page calls it in TestLoginWithoutMajority": `SignOn.BrowserLogin SignOn.Logout`,
	"it changes a machine, and not the store": `Warren.Exec Warren.Forward Warren.WriteFiles Warren.Stop Blobs.Upload
		Deltas.ApplyDelta Layers.Hold Volumes.Snapshot Volumes.RemoveSnapshot VolumeData.RemoveKept
		VolumeBackups.Save VolumeBackups.Put VolumeRestores.Room VolumeRestores.Stage Retirement.Retire`,
	"it helps to get a majority back": `Takeover.TakeOver Membership.Yield Membership.Unlock NodeOperations.Restart
		NodeOperations.Reboot`,
	"nodes call it, or it only issues a certificate": `Membership.Join Membership.Renew Membership.Heartbeat Membership.Reach
		Membership.Place Membership.Relay Images.Locate ImageRelay.Connect Tags.ResolveElsewhere TaskAPI.Connect Moves.Fetch
		Moves.Bring BackupObjects.Put BackupObjects.Get BackupObjects.List BackupObjects.Delete`,
}

// tryCalls calls the methods that write objects as a program does that does not ask for a majority.
func (c *minority) tryCalls(tries *tries) {
	s, ctx := c.m1.Store(), c.T.Context()
	c.T.Cleanup(func() { _ = s.Close() })
	a, err := s.Get(ctx, meta.Key{Kind: v1.ConfigKind.Name, Name: "a"})
	harness.Must(c.T, err)
	late := meta.Key{Kind: v1.ConfigKind.Name, Name: "late"}
	for name, ops := range map[string][]store.Op{
		"nothing":           nil,
		"an equal object":   {store.UpdateOp(a)},
		"a new object":      {store.CreateOp(meta.New[v1.Config]("new"))},
		"a check":           {{Verb: store.Check, Key: late, Guard: store.Absent}},
		"an unknown object": {{Verb: store.Delete, Key: late, Guard: store.Any}},
	} {
		tries.add("Commit of "+name, func() error { _, err := s.Commit(ctx, ops...); return refused(err) })
	}
	tries.add("Preview", func() error { _, err := s.Preview(ctx, a); return refused(err) })

	decided := []string{"Warren.Commit", "Warren.Preview"}
	for _, methods := range otherCalls {
		decided = append(decided, strings.Fields(methods)...)
	}
	protoregistry.GlobalFiles.RangeFilesByPackage("warren.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				if name := strings.TrimPrefix(string(methods.Get(j).FullName()), "warren.v1."); !slices.Contains(decided, name) {
					c.T.Errorf("%s: try it in tryCalls, or add it to otherCalls", name)
				}
			}
		}
		return true
	})
}
