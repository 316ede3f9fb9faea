package kubernetes

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// ingress is an Ingress under construction.
type ingress struct {
	*converter
	spec     *v1.IngressSpec
	protocol v1.BackendProtocol
	issuer   v1.IssuerType
	nginx    nginx
	forNginx bool // by its class
	// httpsOnly and foreignIssuer are the annotations, if any, that ask for TLS, and for an issuer that is not known here.
	httpsOnly, foreignIssuer *yaml.Node
}

// ingress converts an Ingress, after the workloads have got their names.
func (c *converter) ingress(d document) {
	o := meta.New[v1.Ingress](qualify(d.namespace, d.name))
	in := &ingress{converter: c, spec: &o.Spec, nginx: nginx{converter: c}}
	in.forNginx = cmp.Or(text(manifest.Child(d.node, "spec"), "ingressClassName"), text(d.annotations(), annotationClass)) == "nginx"
	metadata := c.metadataFields(&o.Metadata.Labels)
	metadata["annotations"] = readBefore
	readFirst(manifest.Child(d.node, "metadata"), "metadata", "annotations", in.annotations)
	fallback := func(n *yaml.Node, path string) {
		if in.nginx.target != "" || in.nginx.steps.Redirect != nil {
			c.refuse(n, path, "cannot be combined with rewrite-target or a redirect; write a rule with the path /")
		}
		if in.backend(v1.IngressRule{}, n, path); manifest.Child(manifest.Child(d.node, "spec"), "rules") != nil {
			c.warn(n, path, "only gets the hosts that no rule names; for the other paths of a host, add a rule with the path /")
		}
	}
	c.read(d.node, "", fields{"apiVersion": readBefore, "kind": readBefore, "status": descriptive, "metadata": c.nested(metadata),
		"spec": c.nested(fields{
			"ingressClassName": c.ingressClass, "defaultBackend": fallback, "backend": fallback,
			"rules": c.each(in.rule), "tls": c.each(in.tls),
		})})
	if n := in.httpsOnly; n != nil && !in.allHaveTLS() {
		c.refuse(n, "metadata.annotations", "ask for HTTPS only, but spec.tls does not cover all rules; add their hosts to it")
	}
	if in.issuer != "" && len(o.Spec.TLS) == 0 {
		c.refuse(manifest.Child(d.node, "metadata"), "metadata.annotations", "name an issuer, but spec.tls is missing; add it, with the hosts")
	}
	httpsOnly := in.allHaveTLS() && !o.Spec.AllowHTTP
	for i := range o.Spec.Rules {
		in.nginx.addSteps(&o.Spec.Rules[i], httpsOnly)
	}
	in.checkRewrittenHosts()
	c.add(d, o)
}

const oneClass = "there is one ingress, and all nodes serve it at all their addresses"

// usualClasses are the default names of the classes of general controllers.
var usualClasses = []string{"nginx", "traefik", "haproxy", "contour", "kong", "istio", "cilium", "caddy", "public", "external", "default"}

// ingressClass refuses other classes, since they are how sites tell private routes from public ones.
func (c *converter) ingressClass(n *yaml.Node, path string) {
	if oneOf(usualClasses...)(n) || n.Value == "warren" {
		c.ignored(oneClass, "warren")(n, path)
	} else {
		c.refuse(n, path, "%q may be a class with restricted access, but %s; if that is right, write warren", n.Value, oneClass)
	}
}

func (in *ingress) rule(_ int, n *yaml.Node, path string) {
	host := text(n, "host")
	in.read(n, path, fields{"host": readBefore, "http": in.nested(fields{"paths": in.each(func(_ int, n *yaml.Node, path string) {
		r, kind := v1.IngressRule{Host: host}, ""
		in.read(n, path, fields{"path": into(in.converter, &r.Path), "backend": readAfter,
			"pathType": choice(in.converter, &kind, "Prefix", "Exact", "ImplementationSpecific")})
		written := r.Path
		if in.nginx.rewrite(&r) {
			kind = "Prefix"
		}
		switch {
		case kind == "Exact" && r.Rewrite != nil:
			in.refuse(n, path+".pathType", "with rewrite-target, ingress-nginx takes Exact for a prefix; write Prefix")
		case kind == "Exact":
			r.PathType = v1.PathExact
		case kind != "Prefix" && strings.ContainsAny(r.Path, patternCharacters):
			in.refuse(n, path+".path", "%q looks like a pattern; write a prefix like /api", r.Path)
		case kind != "Prefix" && in.nginx.steps.IsProtected() && !strings.HasSuffix(cmp.Or(r.Path, "/"), "/"):
			in.refuse(n, path+".pathType", "also protects %s.php in ingress-nginx, but here paths match "+
				"by segments; if that is right, write Prefix", r.Path)
		default:
			r.Path = strings.TrimRight(r.Path, "/") // a prefix means the same without
		}
		meta.SetEntry(&in.writtenPaths, r.Route(), written)
		in.backend(r, cmp.Or(manifest.Child(n, "backend"), &yaml.Node{Tag: "!!null", Line: n.Line}), path+".backend")
	})})})
}

// backend adds a rule that leads to a backend, in the form of v1 or of v1beta1.
func (in *ingress) backend(r v1.IngressRule, n *yaml.Node, path string) {
	var name, port string
	in.read(n, path, fields{"serviceName": into(in.converter, &name), "servicePort": in.intOrString(&port),
		"service": in.nested(fields{"name": into(in.converter, &name),
			"port": in.nested(fields{"number": in.intOrString(&port), "name": in.intOrString(&port)})})})
	if name == "" || port == "" {
		in.refuse(n, path, "needs the name and the port of a Service")
		return
	}
	r.Port, _ = strconv.Atoi(port)
	r.Service, r.Protocol = serviceName(in.at.namespace, name), in.protocol
	switch f, here := in.frontends[origin{in.at.namespace, "Service", name}]; {
	case here:
		i := slices.IndexFunc(f.named, func(p namedPort) bool { return p.name == port || p.number == r.Port })
		if i < 0 {
			in.refuse(n, path, "Service/%s has no port %s", name, port)
			return
		}
		r.Service, r.Port = f.service.Metadata.Name, f.named[i].number
		if text(f.annotations(), annotationScheme) == "https" && !in.forNginx {
			r.Protocol = v1.BackendHTTPS
			meta.SetEntry(&in.usedSchemes, f.origin, true)
		}
		if strings.TrimPrefix(f.named[i].appProtocol, "kubernetes.io/") == "h2c" && r.Protocol != v1.BackendHTTPS {
			r.Protocol = v1.BackendH2C
		}
	case r.Port == 0:
		in.refuse(n, path, "Service/%s is not in these files, so its port %s is not known; write the number", name, port)
	}
	in.spec.Rules = append(in.spec.Rules, r)
}

// warnOfUnusedSchemes reports the Services whose annotationScheme no Ingress has followed.
func (c *converter) warnOfUnusedSchemes() {
	for _, w := range c.workloads {
		for _, f := range w.frontends {
			if text(f.annotations(), annotationScheme) == "https" && !c.usedSchemes[f.origin] {
				c.at = f.document
				c.warn(f.annotations(), "metadata.annotations", "have no effect here: %s", annotationScheme)
			}
		}
	}
}

func (in *ingress) tls(_ int, n *yaml.Node, path string) {
	var t v1.IngressTLS
	in.read(n, path, fields{"hosts": into(in.converter, &t.Hosts), "secretName": in.reference(&t.Secret)})
	_, given := in.data[meta.Key{Kind: v1.SecretKind.Name, Name: t.Secret}]
	switch {
	case in.issuer != "":
		t.Secret, t.Issuer = "", in.issuer
	case in.foreignIssuer != nil && !given:
		in.refuse(in.foreignIssuer, "metadata.annotations", "name an issuer of certificates that is not known here; add the annotation %s: ACME "+
			"for Let's Encrypt, or Internal for the cluster's own authority", annotationIssuer)
	case t.Secret == "":
		in.refuse(n, path, "has no secretName, and there is no default certificate here; add one, or the annotation %s: ACME or Internal",
			annotationIssuer)
	}
	in.spec.TLS = append(in.spec.TLS, t)
}

func (in *ingress) allHaveTLS() bool {
	covered := map[string]bool{}
	for _, t := range in.spec.TLS {
		if len(t.Hosts) == 0 {
			return true
		}
		for _, host := range t.Hosts {
			covered[host] = true
		}
	}
	return !slices.ContainsFunc(in.spec.Rules, func(r v1.IngressRule) bool {
		_, domain, _ := strings.Cut(r.Host, ".")
		return !covered[r.Host] && !covered["*."+domain]
	})
}

// sslRedirect only warns of other spellings of false: in doubt a site stays closed to HTTP.
func (in *ingress) sslRedirect(n *yaml.Node, path string) {
	in.spec.AllowHTTP = n.Value == "false"
	if on, err := strconv.ParseBool(n.Value); err == nil && !on && !in.spec.AllowHTTP {
		in.warn(n, path, "has no effect; to serve HTTP, write false")
	}
}

// annotationIssuer on an Ingress of Kubernetes names the issuer of its certificates.
const annotationIssuer = "warren.io/issuer"

const (
	nginxPrefix   = "nginx.ingress.kubernetes.io/"
	traefikPrefix = "traefik.ingress.kubernetes.io/"
	// annotationClass on an Ingress is the older form of spec.ingressClassName.
	annotationClass = "kubernetes.io/ingress.class"
	// annotationScheme on a Service is the protocol by which Traefik reaches it.
	annotationScheme = traefikPrefix + "service.serversscheme"
)

// nginxProtocols translates the annotation backend-protocol, except for its default.
var nginxProtocols = map[string]v1.BackendProtocol{
	"GRPC": v1.BackendH2C, "HTTPS": v1.BackendHTTPS, "GRPCS": v1.BackendHTTPS,
}

// noteDomains are the domains of annotations that say nothing about who gets which answer.
var noteDomains = []string{"kubectl.kubernetes.io", "meta.helm.sh", "argocd.argoproj.io", "kustomize.toolkit.fluxcd.io",
	"external-dns.alpha.kubernetes.io", "gethomepage.dev", "prometheus.io", "cert-manager.io", "acme.cert-manager.io"}

// annotations converts those of ingress controllers. Any that is not known may restrict access, so it is refused rather than ignored.
func (in *ingress) annotations(n *yaml.Node, path string) {
	secure := func(n *yaml.Node, _ string) {
		if on, err := strconv.ParseBool(n.Value); on || err != nil {
			in.httpsOnly = n
		}
	}
	foreign := func(n *yaml.Node, _ string) { in.foreignIssuer = n }
	tuning := in.ignored("the ingress has fixed limits: warrenctl help ingress")
	known := fields{
		annotationIssuer:                 choice(in.converter, &in.issuer, string(v1.IssuerACME), string(v1.IssuerInternal)),
		"cert-manager.io/cluster-issuer": foreign, "cert-manager.io/issuer": foreign, "kubernetes.io/tls-acme": in.unless(oneOf("false"), foreign),
		annotationClass: in.ingressClass, "kubernetes.io/description": descriptive,
		nginxPrefix + "ssl-redirect":       in.sslRedirect,
		nginxPrefix + "force-ssl-redirect": secure, nginxPrefix + "use-regex": in.only("false"),
		nginxPrefix + "backend-protocol": func(n *yaml.Node, path string) {
			in.only("HTTP", "GRPC", "HTTPS", "GRPCS")(n, path)
			in.protocol = nginxProtocols[n.Value]
		},
		traefikPrefix + "router.tls": secure, traefikPrefix + "router.tls.certresolver": foreign,
		traefikPrefix + "router.entrypoints": func(n *yaml.Node, path string) {
			if in.only("web", "websecure", "web,websecure", "web, websecure")(n, path); n.Value == "websecure" {
				in.httpsOnly = n
			}
		},
	}
	for _, name := range []string{"body-size", "read-timeout", "send-timeout", "connect-timeout", "buffer-size", "buffering", "request-buffering"} {
		known[nginxPrefix+"proxy-"+name] = tuning
	}
	in.nginx.readSteps(n, known)
	for pair := range slices.Chunk(n.Content, 2) {
		switch domain, _, _ := strings.Cut(pair[0].Value, "/"); {
		case known[pair[0].Value] != nil:
		case slices.Contains(noteDomains, domain):
			known[pair[0].Value] = in.unless(func(*yaml.Node) bool { return domain == noteDomains[0] }, in.ignored("nothing reads it"))
		default:
			known[pair[0].Value] = in.refusal("has no equivalent here, and without it the route could be open to everybody; " +
				"leave it out if nothing depends on it")
		}
	}
	if in.read(n, path, known); in.httpsOnly != nil {
		in.spec.AllowHTTP = false
	}
}
