package compose

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// chain is what the middlewares of a router do.
type chain struct {
	*traefik
	steps    v1.IngressRule
	prefixes traefikLabel // of stripprefix; which of them a rule strips depends on its path
	toHTTPS  bool
	kinds    []string // of the middlewares so far
	length   int
}

// maxChain ends chains that contain themselves.
const maxChain = 100

// notAfter has the kinds of middlewares that a kind cannot follow. A rule has each step once and in a fixed order,
// so these would get another request, or none.
var notAfter = map[string][]string{
	"ipallowlist":      {"ipallowlist", "redirectregex"},
	"redirectregex":    {"redirectregex", "basicauth", "forwardauth", "stripprefix", "replacepathregex", "addprefix"},
	"basicauth":        {"basicauth", "forwardauth"},
	"forwardauth":      {"forwardauth", "stripprefix", "replacepathregex", "addprefix"},
	"stripprefix":      {"stripprefix", "replacepathregex", "addprefix"},
	"replacepathregex": {"replacepathregex", "addprefix"},
	"addprefix":        {"addprefix"},
}

// sameStep has the kinds that become the same step as another.
var sameStep = map[string]string{"ipwhitelist": "ipallowlist", "replacepath": "replacepathregex"}

// defineMiddlewares adds those of a service to those of the project.
func defineMiddlewares(all map[string]traefikLabels, labels traefikLabels) {
	for name, options := range labels.named("http.middlewares.") {
		earlier, twice := all[name]
		same := maps.EqualFunc(earlier, options, func(a, b traefikLabel) bool { return a.value == b.value })
		maps.Copy(options, earlier) // of two definitions neither is lost
		for key, l := range options {
			l.ambiguous = l.ambiguous || twice && !same
			options[key] = l
		}
		all[name] = options
	}
}

// add converts the middlewares that a label names.
func (c *chain) add(used traefikLabel) {
	for _, name := range used.list() {
		if c.length++; c.length > maxChain {
			c.refuse(used.here, "names too many middlewares, or a chain that contains itself")
			return
		}
		kinds := c.middlewares[name].named("")
		if len(kinds) == 0 {
			c.refuse(used.here, "the middleware %s is not in the labels of this project, "+
				"and without it the route could be open to everybody; define it in labels: warrenctl help ingress", name)
		}
		for _, kind := range meta.SortedKeys(kinds) {
			options := kinds[kind]
			switch kind {
			case "compress":
				c.warnMinor(used.here, "the middleware %s is left out: the ingress does not compress", name)
				continue
			case "retry":
				c.warnMinor(used.here, "the middleware %s is left out: the ingress retries by its own rules", name)
				continue
			case "redirectscheme":
				c.redirectScheme(options)
			default:
				if len(kinds) > 1 {
					c.refuse(options.place(), "the middleware %s has several kinds; give each its own name", name)
				}
				c.step(used, name, kind, options)
			}
			for _, key := range meta.SortedKeys(options) {
				c.refuse(options[key].here, "the middleware %s (%s): this label %s", name, kind, notOpened)
			}
		}
	}
}

func (c *chain) redirectScheme(options traefikLabels) {
	options.take("permanent")
	if options["port"].value == "443" {
		options.take("port")
	}
	if options["scheme"].value == "https" {
		options.take("scheme")
		c.toHTTPS = true
	}
}

// step converts a middleware. It takes the options that it knows, and leaves the others.
func (c *chain) step(used traefikLabel, name, kind string, options traefikLabels) {
	here, step := options.place(), cmp.Or(sameStep[kind], kind)
	for _, l := range options {
		if l.ambiguous {
			c.refuse(here, "the middleware %s is defined twice, with different options; rename one", name)
		}
	}
	for _, earlier := range c.kinds {
		if slices.Contains(notAfter[step], cmp.Or(sameStep[earlier], earlier)) {
			c.refuse(used.here, "the middleware %s (%s) cannot follow %s: a route has each step once, "+
				"in a fixed order: warrenctl help ingress", name, kind, earlier)
		}
	}
	if c.readsChangedHeader(kind, options) {
		c.refuse(used.here, "the middleware %s (%s) cannot follow one that changes its request headers; "+
			"put it first", name, kind)
	}
	c.kinds = append(c.kinds, kind)
	required := func(key string) traefikLabel {
		l := options.take(key)
		if len(l.values()) == 0 {
			c.refuse(here, "the middleware %s (%s) needs a value for %s", name, kind, key)
		}
		return l
	}
	switch kind {
	case "chain":
		c.add(required("middlewares"))
	case "ipallowlist", "ipwhitelist":
		c.steps.Allow = &v1.IngressAllow{Addresses: required("sourcerange").values()}
	case "redirectregex":
		c.steps.Redirect = &v1.IngressRedirect{Regex: required("regex").value, To: required("replacement").value,
			Permanent: c.flag(options.take("permanent"))}
	case "basicauth":
		if file := options.take("usersfile"); file.here != nil {
			file.value = strings.Join(append(c.readUsers(file), options["users"].value), ",")
			options["users"] = file
		}
		c.basicAuth(name, required("users"), options)
	case "forwardauth":
		c.forwardAuth(required("address"), options)
	case "stripprefix":
		c.prefixes = required("prefixes")
		options.take("forceslash") // an empty path always becomes /
	case "replacepath":
		c.rewrite().Regex = "^.*$"
		c.rewrite().Replacement = strings.ReplaceAll(required("path").value, "$", "$$")
	case "replacepathregex":
		c.rewrite().Regex = strings.TrimSpace(required("regex").value)
		c.rewrite().Replacement = strings.TrimSpace(required("replacement").value)
	case "addprefix":
		c.rewrite().AddPrefix = required("prefix").value
	case "headers":
		c.headers(options)
	}
	c.checkSteps(c.steps, here)
}

// readsChangedHeader reports whether a middleware depends on a request header that an earlier one has changed.
func (c *chain) readsChangedHeader(kind string, options traefikLabels) bool {
	changed := c.steps.RequestHeaders
	switch kind {
	case "forwardauth":
		return changed != nil
	case "redirectregex":
		return hasHeader(changed, "Host")
	case "basicauth":
		user := http.CanonicalHeaderKey(options["headerfield"].value)
		return hasHeader(changed, "Authorization") || hasHeader(changed, user)
	}
	return false
}

// checkSteps reports invalid steps at the label that has added the last of them.
func (t *traefik) checkSteps(steps v1.IngressRule, here []string) {
	if len(t.problems) > 0 { // it may be a consequence
		return
	}
	steps.Service = "any"
	spec := v1.IngressSpec{Rules: []v1.IngressRule{steps}}
	spec.Default()
	var wrong meta.Problems
	spec.Validate(&wrong, "spec")
	for _, w := range wrong.List {
		t.refuse(here, "%s: %s", strings.TrimPrefix(w.Path, "spec.rules[0]."), w.Reason)
	}
}

func (c *chain) rewrite() *v1.IngressRewrite {
	c.steps.Rewrite = cmp.Or(c.steps.Rewrite, &v1.IngressRewrite{})
	return c.steps.Rewrite
}

// stepsFor returns the steps of a route. Traefik strips the first prefix that a request has; a rule has only one.
func (c *chain) stepsFor(m match) v1.IngressRule {
	steps := c.steps
	for _, prefix := range c.prefixes.values() {
		inAll := strings.HasPrefix(m.path, prefix)
		stripped := match{host: m.host, path: cmp.Or(strings.TrimSuffix(prefix, "/"), "/")}
		inSome := !m.exact && stripped.within(m)
		switch {
		case !inAll && !inSome:
			continue
		case inAll && !m.within(stripped):
			c.refuse(c.prefixes.here, "%s ends within a segment of %s; only whole ones can be stripped", prefix, m.path)
		case steps.Rewrite != c.steps.Rewrite:
			c.refuse(c.prefixes.here, "has several prefixes below %s; give each its own router", m.path)
		}
		rewrite := *cmp.Or(c.steps.Rewrite, &v1.IngressRewrite{})
		rewrite.StripPrefix = stripped.path
		steps.Rewrite = &rewrite
		if prefix != stripped.path && m.within(stripped) { // Traefik reports the prefix with its last slash
			steps.RequestHeaders = withDefaultHeader(steps.RequestHeaders, "X-Forwarded-Prefix", prefix)
		}
		c.checkSteps(steps, c.prefixes.here)
		if inAll {
			break
		}
	}
	return steps
}

// userLine tells a user with a hash from what is left of one after its $ were taken for variables.
var userLine = meta.Pattern(`^[^:\s]+:(\$2[abxy]?\$\d\d\$\S{53}|\$(apr)?1\$[^$\s]*\$\S{22}|\{SHA\}\S{28})$`)

// basicAuth moves the users into a Secret, since more people may read an Ingress.
func (c *chain) basicAuth(name string, users traefikLabel, options traefikLabels) {
	var lines []string
	position := map[string]int{}
	for i, line := range users.values() {
		if !userLine().MatchString(line) {
			c.refuse(users.here, "user %d is not NAME:HASH with bcrypt, MD5 or SHA-1; write each $ as $$", i+1)
		}
		user, _, _ := strings.Cut(line, ":")
		if j, twice := position[user]; twice { // in Traefik the last password counts
			lines[j] = line
		} else {
			position[user] = len(lines)
			lines = append(lines, line)
		}
	}
	auth := &v1.IngressBasicAuth{Secret: c.scoped(name + "-htpasswd"),
		Realm: cmp.Or(options.take("realm").value, "traefik"), UserHeader: options.take("headerfield").value}
	c.claimName(users.here, "secret", auth.Secret, "the middleware "+name)
	c.secrets[auth.Secret] = secretOf(auth.Secret, auth.FileKey(), []byte(strings.Join(lines, "\n")+"\n"))
	c.steps.BasicAuth = auth
	if c.flag(options.take("removeheader")) {
		c.steps.RequestHeaders = withHeader(c.steps.RequestHeaders, "Authorization", "")
	}
}

// readUsers returns the lines of a usersfile. The mounts of Traefik are gone with its service, so the file has to be
// a secret of the project.
func (c *chain) readUsers(file traefikLabel) (lines []string) {
	name, isSecret := strings.CutPrefix(file.value, "/run/secrets/")
	secret, defined := c.project.Secrets[name]
	if !isSecret || !defined || bool(secret.External) {
		c.refuse(file.here, "has to be /run/secrets/NAME, for one of the secrets of this project that is not external")
		return nil
	}
	data, _ := c.content(types.FileObjectConfig(secret), at("secrets", name), name) // it reports errors
	for line := range strings.Lines(string(data)) {
		if line = strings.TrimSpace(line); !strings.HasPrefix(line, "#") {
			lines = append(lines, line)
		}
	}
	return lines
}

func (c *chain) forwardAuth(address traefikLabel, options traefikLabels) {
	options.take("trustforwardheader")  // only matters if Traefik's own configuration trusts a proxy
	options.take("maxresponsebodysize") // protects Traefik's memory
	auth := &v1.IngressForwardAuth{SendHeaders: options.take("authrequestheaders").values(),
		CopyHeaders: options.take("authresponseheaders").values()}
	c.steps.ForwardAuth = auth
	if address.value == "" {
		return
	}
	u, err := url.Parse(address.value)
	if err == nil && u.Scheme == "http" && u.User == nil {
		port, err := strconv.ParseUint(cmp.Or(u.Port(), "80"), 10, 16)
		if server := c.serviceAt(u.Hostname()); server != nil && err == nil {
			auth.Service, auth.Path = c.name(server.in.Name), u.RequestURI()
			auth.Port = server.servicePort(int(port))
			return
		}
	}
	c.refuse(address.here, "has to name one service of this project, like http://authelia:9091/api/verify")
}

// serviceAt returns the service that has a name in Docker's DNS, or nil unless there is just one.
func (t *traefik) serviceAt(host string) (found *traefik) {
	for _, s := range t.services {
		names := []string{s.in.Name, s.in.ContainerName, s.in.Hostname}
		for _, network := range s.in.Networks {
			if network != nil {
				names = append(names, network.Aliases...)
			}
		}
		if slices.ContainsFunc(names, func(name string) bool { return name != "" && strings.EqualFold(name, host) }) {
			if found != nil {
				return nil
			}
			found = s
		}
	}
	return found
}

// take removes a label and returns it.
func (all traefikLabels) take(key string) traefikLabel {
	l := all[key]
	delete(all, key)
	return l
}

// place returns where the first of some labels is.
func (all traefikLabels) place() []string { return all[meta.SortedKeys(all)[0]].here }

// values returns the items of a label that is a list.
func (l traefikLabel) values() (all []string) {
	for item := range strings.SplitSeq(l.value, ",") {
		if item = strings.TrimSpace(item); item != "" {
			all = append(all, item)
		}
	}
	return all
}

// flag returns the value of a label that is true or false, if it is given.
func (t *traefik) flag(l traefikLabel) bool {
	on, err := strconv.ParseBool(l.value)
	if err != nil && l.here != nil {
		t.refuse(l.here, "%q is neither true nor false", l.value)
	}
	return on
}

// seconds returns the value of a label that is a number of seconds, if it is given.
func (t *traefik) seconds(l traefikLabel) int64 {
	n, err := strconv.ParseUint(l.value, 10, 32)
	if err != nil && l.here != nil {
		t.refuse(l.here, "%q is not a number of seconds", l.value)
	}
	return int64(n)
}
