//go:build e2e

package sites

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/idp"
)

const clusterHeader = "apiVersion: warren.io/v1\nkind: Cluster\nmetadata: {name: warren}\n"

// company has an identity provider on a machine of its own, with a certificate that no machine trusts by itself.
type company struct {
	*idp.Provider
	office
	host       *harness.Node
	script, ca string
}

func staff() idp.Settings {
	return idp.Settings{Accounts: map[string]idp.Account{
		"ida":   {Email: "ida@example.com", Groups: []string{"it", "canteen"}},
		"sam":   {Email: "sam@example.com", Groups: []string{"shop"}},
		"guest": {Email: "guest@example.com", Groups: []string{"canteen"}},
	}}
}

func newCompany(t *testing.T, machines *harness.Cluster) *company {
	t.Helper()
	c := &company{office: office{Cluster: machines}, host: machines.Add("idp"), script: idp.Script(t)}
	ip, key := c.host.Address.Addr().String(), filepath.Join(t.TempDir(), "key")
	c.ca = filepath.Join(t.TempDir(), "ca")
	harness.Local(t, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
		"-subj", "/CN=idp", "-addext", "subjectAltName=IP:"+ip, "-keyout", key, "-out", c.ca).Must()
	c.Provider = idp.Start(t, c.host.Program(c.script, "serve", ip, c.ca, key))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(c.certificate())
	c.Client = &http.Client{Transport: &http.Transport{DialContext: c.host.Dial, TLSClientConfig: &tls.Config{RootCAs: roots}}}
	c.Set(staff())
	return c
}

func (c *company) certificate() []byte {
	pem, err := os.ReadFile(c.ca)
	harness.Must(c.T, err)
	return pem
}

// enable gives a cluster the provider, and some settings.
func (c *company) enable(admin laptop, settings ...string) {
	c.T.Helper()
	ca, _ := json.Marshal(string(c.certificate()))
	admin.Apply(fmt.Sprintf(clusterHeader+"spec:\n"+
		"  singleSignOn: {issuer: %q, clientID: warren, scopes: [groups], ca: %s}\n", c.Issuer, ca))
	admin.Ctl(append([]string{"cluster", "set"}, settings...)...)
}

// employee returns a laptop whose browser is logged in to an account.
func (c *company) employee(name, account string) laptop {
	l := c.laptop(name)
	l.Env = append(l.Env, "BROWSER="+c.script+" visit "+account, "NODE_EXTRA_CA_CERTS="+c.ca)
	return l
}

// elsewhere runs a login without a browser, and does on another machine what it asks for. It returns the output.
func (c *company) elsewhere(l laptop, account string, args ...string) *harness.Transcript {
	c.T.Helper()
	out, login := &harness.Transcript{}, l.Program(l.Binary("warrenctl"), append(args, "--no-browser")...)
	login.Stdout, login.Stderr = out, out
	terminal, err := login.StdinPipe()
	harness.Must(c.T, errors.Join(err, login.Start()))
	go func() { _ = login.Wait() }()
	const prompt = `(https://\S+)(?: on any device, and enter the code (\S+))?\n`
	l.AwaitText(prompt, out.String)
	found := regexp.MustCompile(prompt).FindStringSubmatch(out.String())
	phone := c.host.Program(c.script, "visit", account, found[1], cmp.Or(found[2], "elsewhere"))
	phone.Env, phone.Stdout = append(phone.Env, "NODE_EXTRA_CA_CERTS="+c.ca), terminal
	harness.Must(c.T, phone.Run())
	return out
}

// manager returns a new cluster, and the arguments of a first single sign-on there.
func (c *company) manager(settings ...string) (root laptop, login []string) {
	root = laptop{c.Add("m")}
	root.StartManager()
	root.AwaitSaying(`^m +Ready`, "get", "nodes")
	c.enable(root, settings...)
	return root, []string{"login", root.APIAddress(), "--fingerprint", root.token("cluster", "ca", "--fingerprint")}
}

// watch returns a function that waits until a watch has lost its access.
func (l laptop) watch() (awaitEnd func()) {
	l.T.Helper()
	out := harness.Begin(l.T, l.Node.Program("sh", "-c", `"$0" get nodes --watch; echo "exit $?"`, l.Binary("warrenctl")))
	l.AwaitText(`Ready`, out.String)
	return func() { l.T.Helper(); l.AwaitText(`^exit [1-9]`, out.String) }
}

func (l laptop) name() string { return strings.Fields(l.Ctl("whoami"))[1] }

func (l laptop) with(variable string) laptop {
	n := *l.Node
	n.Env = append(slices.Clone(n.Env), variable)
	return laptop{&n}
}

func TestSingleSignOn(t *testing.T) {
	t.Parallel()
	c := newCompany(t, harness.New(t))
	root, login := c.manager("sso-group=it=admin", "sso-group=shop=operator:shop")
	root.prints(`group +shop is operator for shop`, "describe", "cluster")
	ida, sam, job := c.employee("ida", "ida"), c.employee("sam", "sam"), c.laptop("job")
	ida.fails("different cluster", "login", root.APIAddress(), "--fingerprint", strings.Repeat("a", 26))
	ida.prints(`^logged in as ida-at-example.com-\w{8} \(admin\) until `, login...)
	ida.Ctl("label", "node/m", "by=ida")
	root.prints(`ida-at-example.com-\w+ \(admin\) .*node/m`, "audit")
	root.prints(`^ida-at-example.com-\w+ +sso:it `, "user", "list")
	c.employee("guest", "guest").fails(`no group of "guest@example.com" has a role.*canteen`, login...)
	sam.AwaitText(`Paste its address here:\nlogged in as sam-\S+ \(project-operator\)`, c.elsewhere(sam, "sam", login...).String)
	root.Ctl("cluster", "set", "sso-codes=on")
	sam.AwaitText(`enter the code \S+\nlogged in as sam-`, c.elsewhere(sam, "sam", "login").String)
	sam.fails("not allowed", "label", "node/m", "of=sam")

	t.Log("no command makes a session last, and a repeated login keeps what the first has begun")
	name := ida.name()
	ida.fails("the groups decide", "user", "set-role", name, "admin")
	ida.fails("would outlast", "token", "create", "--role", "admin", "--program", "first", "--ttl", "8760h")
	job = job.with("WARREN_CREDENTIAL=" + ida.token("token", "create", "--role", "admin", "--program", "first", "--ttl", "1h"))
	job.fails("would outlast", "token", "create", "--role", "viewer", "--program", "second")
	second := job.with("WARREN_CREDENTIAL=" + job.token("token", "create", "--role", "viewer", "--program", "second", "--ttl", "1h"))
	invitation := ida.token("token", "create", "--role", "admin", "--user", "friend")
	if list := root.Ctl("token", "list"); strings.Contains(list, "never") {
		t.Errorf("a credential outlasts the session:\n%s", list)
	}
	ida.prints(`^expires +`+regexp.MustCompile(`\d{4}-\S+Z`).FindString(ida.Ctl("login")), "whoami")
	watches := []func(){ida.watch(), second.watch()}

	t.Log("a group loses its role")
	root.fails(`"ti" has no role`, "cluster", "unset", "sso-group=ti")
	root.Ctl("cluster", "unset", "sso-group=it")
	for _, awaitEnd := range watches {
		awaitEnd()
	}
	ida.fails("has ended.*\ntry: warrenctl login$", "get", "nodes")
	job.fails("revoked", "get", "nodes")
	c.laptop("friend").fails("revoked", "login", root.APIAddress(), "--token", invitation)
	root.AwaitSaying("not found", "get", "user/"+name)

	t.Log("the provider takes over no user who has come with a token")
	root.Ctl("cluster", "set", "sso-group=it=viewer")
	namesake := c.laptop("namesake")
	namesake.Ctl("login", root.APIAddress(), "--token", root.token("token", "create", "--role", "operator", "--user", name))
	ida.fails("belongs to another user", "login")
	namesake.fails("does not use single sign-on", "login")
	namesake.prints(`^role +operator`, "whoami")
	root.Ctl("user", "rm", name)

	t.Log("Ida leaves the company, and nobody tells Warren")
	ida.Ctl("login")
	ida.fails("the groups of .* have the role viewer", "label", "node/m", "of=viewer")
	awaitEnd := ida.watch()
	c.Set(idp.Settings{})
	root.Ctl("cluster", "set", "sso-session=15s")
	awaitEnd()
	ida.fails("has ended", "get", "nodes")
	ida.fails("access_denied", "login")

	t.Log("the provider is down, and then removed")
	c.Set(staff())
	root.Ctl("cluster", "unset", "sso-session")
	ida.Ctl("login")
	harness.Must(t, c.host.Cut())
	ida.Ctl("get", "nodes")
	namesake.Ctl("login", root.APIAddress(), "--token", root.token("token", "create", "--role", "viewer", "--user", "bob"))
	root.Apply(clusterHeader + "spec: {}\n")
	ida.Ctl("get", "nodes")
	root.Apply(clusterHeader + "spec: {singleSignOn: {}}\n")
	ida.fails("has ended", "get", "nodes")
	ida.fails("has no single sign-on", "login")
	namesake.Ctl("get", "nodes")
}

func TestSingleSignOnAtTheRelay(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	c, anna := newCompany(t, o.Cluster), o.anna
	add := func(site, group string) {
		o.shop(site)[0].Start("run", "--node-name", site, "--relay-token", anna.token("site", "add", site))
		anna.at(site).AwaitSaying(` Ready`, "get", "nodes")
		c.enable(anna.at(site), "sso-group="+group)
	}
	add("north", "shop=operator")
	add("south", "it=admin")
	token := anna.token("site", "invite", "--sso", "north")
	anna.fails("logged in as anna already", "site", "login", token)
	sam := c.employee("sam", "sam")
	sam.fails("not that of your token", "site", "login", token[:len(token)-26]+strings.Repeat("a", 26))
	sam.AwaitSaying(`^logged in to 1 of 1 sites`, "site", "login", token)
	sam.at("north").Ctl("label", "node/north", "by=sam")
	anna.at("north").prints(`sam-at-example.com-\w+ \(operator\) via `, "audit")
	if list := sam.Ctl("site", "list"); !strings.Contains(list, "north") || strings.Contains(list, "south") {
		t.Errorf("Sam's sites:\n%s", list)
	}
	sam.at("south").fails("no site south", "get", "nodes")
	sam.fails("not an administrator", "site", "invite", "friend")
	c.employee("guest", "guest").fails("no group .* has a role at any site", "site", "login", token)

	t.Log("an admin does not lose the role by mistake")
	ida := c.employee("ida", "ida")
	ida.Ctl("site", "login", token)
	ida.at("south").fails("take the role admin from your groups", "cluster", "set", "sso-group=it=viewer")
	ida.at("south").fails("take the role admin from your groups", "cluster", "unset", "sso-issuer")
	ida.at("south").Try("cluster", "set", "sso-group=it=viewer", "--yes") // it may cut off its own answer
	ida.at("south").AwaitSaying(`^role +viewer`, "whoami")
	anna.at("south").Ctl("cluster", "set", "sso-group=it=admin")

	t.Log("a later grant needs no second login, but a new site needs an administrator's word")
	anna.at("south").Ctl("cluster", "set", "sso-group=shop=viewer")
	sam.at("south").AwaitSaying(`^role +viewer`, "whoami")
	add("west", "shop=viewer")
	sam.at("west").AwaitSaying("no administrator has vouched", "whoami")
	if again := anna.token("site", "invite", "--sso", "north"); again != token {
		t.Errorf("the token has changed from %s to %s", token, again)
	}
	sam.at("west").prints(`^role +viewer`, "whoami")

	t.Log("the relay gets no token that it could use, and cannot name another provider")
	anna.at("north").Ctl("cluster", "set", "sso-codes=on", "sso-group=it=viewer")
	anna.Ctl("site", "invite", "--sso", "north")
	sam.AwaitText(`Paste its address here:\n.*\nlogged in to 3 of 3 sites`, c.elsewhere(sam, "sam", "site", "login").String)
	sam.AwaitText("-> site/north", sam.Begin("site", "forward", "north", "7071").String)
	sam.AwaitText(`Paste its address here:\nlogged in as`, c.elsewhere(sam.with("HOME="+t.TempDir()), "ida", "login", "127.0.0.1:7071",
		"--fingerprint", anna.at("north").token("cluster", "ca", "--fingerprint")).String)
	sam.Ctl("login")
	path := filepath.Join(o.relay.DataDir, "registry.json")
	registry, err := os.ReadFile(path)
	harness.Must(t, err)
	restartRelay := func(registry []byte) {
		o.relay.KillWarren()
		harness.Must(t, os.WriteFile(path, registry, 0o600))
		o.startRelay()
	}
	restartRelay(regexp.MustCompile(`"json":"[^"]+"`).ReplaceAll(registry, []byte(`"json":"e30="`)))
	sam.AwaitSaying("no administrator has signed", "site", "login")
	restartRelay(registry)
	sam.at("north").AwaitSaying(` Ready`, "get", "nodes")

	t.Log("the relay ends a session by itself, and when single sign-on is removed")
	anna.at("south").AwaitSaying("configured", "cluster", "set", "sso-session=20s")
	anna.Ctl("site", "invite", "--sso", "south")
	sam.Ctl("site", "login")
	sam.at("north").watch()()
	sam.fails("if your single sign-on has ended", "site", "list")
	anna.Ctl("site", "invite", "--sso", "north")
	sam.Ctl("site", "login")
	awaitEnd := sam.at("north").watch()
	anna.Ctl("site", "revoke", "--sso")
	awaitEnd()
	sam.fails("no single sign-on", "site", "login")
	anna.at("north").Ctl("get", "nodes")
}
