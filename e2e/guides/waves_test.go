//go:build e2e

package guides

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/backupservers"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

// chain is a reader at head office. Its laptop also has the relay and the webhook.
type chain struct {
	*reader
	laptop *harness.Node
	ci     string // the directory with the pipeline's login
	repo   *gittest.Server
	bucket backupservers.Server
	// nextKey opens the bucket, too, and is the only one that does after revokeKey.
	nextKey   backupservers.Server
	revokeKey func()
	gitTokens sync.Map // those that the git server accepts

	image  *harness.Node // the box whose disk is copied
	alerts sync.Map      // the names of the shops that have posted about the till
}

// Of three shops, the first is the pilot, and the last is off during both releases.
func TestWaves(t *testing.T) {
	t.Parallel()
	c := newChain(t)
	c.replace("monitor: 5m", "monitor: 80s")
	role := regexp.MustCompile(`role (\w+) at`).FindStringSubmatch(c.sections["The pipeline"])[1]
	manifests, pipeline := c.code("Fill the repository"), c.code("The pipeline")
	commit := func(field string) string {
		text := strings.Replace(manifests, "  readiness:", "  "+field+"\n  readiness:", 1)
		return v1.ShortCommit(c.repo.Commit(map[string]string{"shop/shop.yaml": text}))
	}
	first := commit("hostname: first")
	c.repo.Git(c.repo.Work, "push", "origin", "HEAD:pilot", "HEAD:stable")

	shops := c.open("pilot", "stable", "stable")
	c.skip("Replace a dead box")
	c.skip(laterSections...)
	for _, shop := range shops {
		c.awaitRow(shop, first+".* Yes ")
	}
	for _, shop := range shops {
		shop.Await("the shop has backed itself up", func() bool {
			out := shop.Try("backup", "list", "offsite").Out
			return regexp.MustCompile(`state +Restorable`).MatchString(out)
		})
	}
	pilot, others, absent := shops[0], shops[1:2], shops[2]
	c.awaitRow(pilot, first+".* Healthy +Yes ")
	c.admitPipeline(role)
	absent.CutPower()
	before := tills(others)

	t.Log("a release that fails after a minute")
	bad := commit("args: [-fail-after, 1m]")
	wait := c.begin(pipeline)
	c.awaitRow(pilot, bad+`.* \(on probation\)`)
	var exit *exec.ExitError
	if err := wait(); !errors.As(err, &exit) || exit.ExitCode() != 3 {
		t.Fatalf("pipeline: %v, want exit code 3", err)
	}
	c.awaitRow(pilot, first+".* (Degraded|Failing) .*Yes ")
	c.Await("the pilot has posted an alert", func() bool { return c.hasAlerted(pilot) })
	c.follow("Watch a release")
	for _, shop := range others {
		shop.Ctl("gitops", "sync", "shop")
		c.awaitRow(shop, first+".* Healthy +Yes ")
	}
	if after := tills(others); !slices.Equal(after, before) || slices.ContainsFunc(others, c.hasAlerted) {
		t.Errorf("the other shops were disturbed; their tills were %q and are %q", before, after)
	}

	t.Log("a good release")
	good := commit("hostname: good")
	harness.Must(t, c.begin(pipeline)())
	for _, shop := range shops[:2] {
		c.awaitRow(shop, good+".* Yes ")
		shop.Ctl("wait", "gitsource/shop", "--proven")
	}

	t.Log("the last shop returns while a newer commit is not proven")
	commit("hostname: unproven")
	c.repo.Git(c.repo.Work, "push", "origin", "HEAD:pilot")
	c.plugIn(absent)
	c.awaitRow(absent, good+".* Yes ")
	absent.Ctl("wait", "gitsource/shop", "--proven")

	t.Log("a pilot that follows the wrong branch proves nothing")
	c.laptop.Ctl("site", "grant", "ci", role, absent.Name)
	if err := c.begin(strings.ReplaceAll(pipeline, "wave=pilot", absent.Name))(); !errors.As(err, &exit) || exit.ExitCode() != 3 {
		t.Errorf("pipeline: %v, want exit code 3", err)
	}
}

// sellingTill returns the guide's manifests, with a till that keeps rows.
func (c *chain) sellingTill() string {
	return strings.Replace(c.code("Fill the repository"), "  readiness:",
		"  args: [-rows, /data/rows]\n  user: '0'\n  ports: [{port: 8080, publish: Host, hostPort: 8088}]\n  readiness:", 1)
}

// release gives manifests to all waves at once, and returns the commit.
func (c *chain) release(manifests string) string {
	commit := c.repo.Commit(map[string]string{"shop/shop.yaml": manifests})
	c.repo.Git(c.repo.Work, "push", "origin", "HEAD:pilot", "HEAD:stable")
	return v1.ShortCommit(commit)
}

// sell adds a row at the till of a shop, as a client in the shop does, and returns its number.
func sell(shop *harness.Node) (number int) {
	shop.Await("the till sells", func() bool {
		url := "http://" + net.JoinHostPort(shop.Address.Addr().String(), "8088") + "/rows"
		out := shop.Run("", "curl", "-sf", "-m", "5", "-X", "POST", url).Out
		number, _ = strconv.Atoi(strings.TrimSpace(out))
		return number > 0
	})
	return number
}

func newChain(t *testing.T) *chain {
	c := &chain{reader: newReader(t, "waves")}
	c.laptop = c.add("laptop")
	c.laptop.Env = append(c.laptop.Env, "WARREN_SERVER=")
	c.startRelay()
	var token []byte
	c.Await("the relay has written a token", func() bool {
		token, _ = os.ReadFile(filepath.Join(c.laptop.DataDir, "admin.token"))
		return len(token) > 0
	})
	c.laptop.Ctl("site", "login", string(token), "--user", "anna")

	c.repo = gittest.Serve(t, nil)
	c.repo.Git(c.repo.Work, "remote", "add", "origin", ".")
	c.replace("https://git.example.org/shops.git", c.repo.URL)
	c.replace("GIT_USER", "anna")
	c.replace("GIT_PASSWORD", "secret")
	c.gitTokens.Store("secret", true)

	c.bucket, c.nextKey, c.revokeKey = backupservers.S3WithTwoKeys(t, t.TempDir())
	c.replace("https://s3.example.org", "http://"+c.bucket.Address)
	c.replace("KEY_ID", string(c.bucket.Credentials["accessKeyID"]))
	c.replace("SECRET_KEY", string(c.bucket.Credentials["secretAccessKey"]))

	webhook := net.JoinHostPort(c.laptop.Address.Addr().String(), webhookPort)
	serveOn(c.laptop, webhook, http.HandlerFunc(c.recordAlert))
	c.replace("https://ops.example.org", "http://"+webhook)
	return c
}

func (c *chain) startRelay() {
	c.laptop.Start("relay", "--advertise", c.laptop.APIAddress(), "--data-dir", c.laptop.DataDir)
}

func serveOn(n *harness.Node, address string, handler http.Handler) {
	l := n.Listen(address)
	n.T.Cleanup(func() { _ = l.Close() })
	go func() { _ = http.Serve(l, handler) }()
}

func (c *chain) recordAlert(_ http.ResponseWriter, r *http.Request) {
	if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "till") {
		c.alerts.Store(string(regexp.MustCompile(`shop\d`).Find(body)), true)
	}
}

func (c *chain) hasAlerted(shop *harness.Node) bool {
	_, ok := c.alerts.Load(shop.Name)
	return ok
}

// code returns the code of a section that the test uses more than once.
func (c *chain) code(heading string) string {
	text := strings.NewReplacer(c.examples...).Replace(c.sections[heading])
	delete(c.sections, heading)
	return codeBlock.FindStringSubmatch(text)[2] + "\n"
}

// prepareImage sets up the box whose disk is copied. A directory stands in for the registry.
func (c *chain) prepareImage() {
	images := c.T.TempDir()
	archive, err := os.ReadFile(artifacts.HelloTar)
	harness.Must(c.T, errors.Join(err, os.WriteFile(filepath.Join(images, "hello.tar"), archive, 0o600)))
	c.image = c.add("image")
	c.write("image.config", "images: "+images)
	c.follow("Prepare the image")
	if files, _ := os.ReadDir(c.image.DataDir); len(files) > 0 {
		c.T.Fatalf("the image has state of its own: %v", files)
	}
}

// copyImage returns a box behind a router of its own, which is not plugged in yet.
func (c *chain) copyImage(name string) *harness.Node {
	router, err := c.Network.AddRouter("r"+name, testbed.Symmetric)
	harness.Must(c.T, err)
	host, err := router.AddHost(name)
	harness.Must(c.T, err)
	box := c.Adopt(host)
	box.Env = c.image.Env // with its config.yaml
	return box
}

func (c *chain) plugIn(box *harness.Node) {
	git, err := url.Parse(c.repo.URL)
	harness.Must(c.T, err)
	// Without TLS, a password goes only to loopback.
	server := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: git.Scheme, Host: git.Host})
	serveOn(box, git.Host, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, token, _ := r.BasicAuth()
		if _, isValid := c.gitTokens.Load(token); !isValid {
			http.Error(w, "wrong token", http.StatusUnauthorized)
			return
		}
		r.SetBasicAuth("anna", "secret")
		server.ServeHTTP(w, r)
	}))
	c.bucket.ServeOn(c.T, box.Host)
	box.Start("run")
}

// readScreen returns the code and the MAC address that a box shows, once the relay lists it.
func (c *chain) readScreen(box *harness.Node) (code, mac string) {
	label := regexp.MustCompile(`box ([\w-]+),.* MAC (\S+).*\nwaiting for head office`)
	var shown []string
	box.Await("the box shows its code", func() bool {
		text, _ := os.ReadFile(filepath.Join(box.RunDir, "issue"))
		shown = label.FindStringSubmatch(string(text))
		return shown != nil
	})
	return shown[1], shown[2]
}

// open ships a box for each wave, and approves them. Their MAC addresses stand in for serial numbers.
func (c *chain) open(waves ...string) (shops []*harness.Node) {
	const describe = "Describe the shops"
	c.prepareImage()
	examples := regexp.MustCompile(`(?m)(^S4X.*\n)+`)
	pilot, _, _ := strings.Cut(examples.FindString(c.sections[describe]), "\n")
	var rows strings.Builder
	for i, wave := range waves {
		shop := c.copyImage("shop" + strconv.Itoa(i+1))
		c.plugIn(shop)
		_, mac := c.readScreen(shop)
		rows.WriteString(strings.NewReplacer("S4X81937", mac, "shop-1", shop.Name, "pilot", wave).Replace(pilot) + "\n")
		shops = append(shops, shop)
	}
	c.Nodes[0], c.Nodes[2] = c.Nodes[2], c.Nodes[0] // a timeout shows the state of the first
	c.sections[describe] = examples.ReplaceAllLiteralString(c.sections[describe], rows.String())
	c.follow(describe, "Approve the boxes")
	return shops
}

func (c *chain) admitPipeline(role string) {
	c.ci = c.T.TempDir()
	harness.Must(c.T, c.begin("warrenctl site login "+c.laptop.Ctl("site", "invite", "ci", "--limited"))())
	c.laptop.Ctl("site", "grant", "ci", role, "wave=pilot")
}

// begin starts a script in the repository, as the pipeline's user.
func (c *chain) begin(script string) (wait func() error) {
	cmd := c.laptop.Program("sh", "-c", `cd "$0" || exit; export WARREN_CONFIG="$1/config.yaml"; `+script, c.repo.Work, c.ci)
	pipeline := harness.Begin(c.T, cmd)
	pipeline.Limit = 5 * time.Minute
	return func() error {
		r := pipeline.Wait()
		c.T.Log(r.Out)
		return r.Err
	}
}

// awaitRow waits until a shop's row in the list of sites matches.
func (c *chain) awaitRow(shop *harness.Node, pattern string) {
	c.T.Helper()
	c.awaitSite(shop.Name, pattern)
}

func (c *chain) awaitSite(name, pattern string) {
	c.T.Helper()
	var row string
	defer func() { c.T.Log(row) }()
	c.Await(name+" is listed with "+pattern, func() bool {
		_, row, _ = strings.Cut(c.laptop.Ctl("site", "ls", name), "\n")
		return regexp.MustCompile(pattern).MatchString(row)
	})
}

// tills returns the processes of the shops' tasks.
func tills(shops []*harness.Node) (pids []string) {
	for _, shop := range shops {
		pids = append(pids, shop.Ctl("get", "tasks", "-o", "jsonpath={.items[*].status.pid}"))
	}
	return pids
}
