package v1

import (
	"cmp"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// IngressTLS says where the certificate of some hosts comes from: a Secret or an issuer.
type IngressTLS struct {
	// Hosts are host names or IP addresses that the rules match, or wildcards that cover hosts of the rules. Default: the hosts of all rules that
	// no other entry covers.
	Hosts []string `json:"hosts,omitempty"`
	// Secret is the name of a Secret with the keys tls.crt and tls.key.
	Secret string `json:"secret,omitempty"`
	// Issuer is "ACME", or "Internal" for the cluster's own certificate authority. The cluster obtains a certificate for each host and renews it.
	Issuer IssuerType `json:"issuer,omitempty" project:"confined"`
	// ACME configures the issuer "ACME".
	ACME ACME `json:"acme,omitzero" project:"confined"`
}

// ACME configures where certificates are ordered. Ordering a certificate accepts the server's terms of service.
type ACME struct {
	// Directory is the URL of the server's directory. Default: that of Let's Encrypt. Any other server must be listed in spec.acmeDirectories of
	// the Cluster.
	Directory string `json:"directory,omitempty" project:"confined"`
	// Email is the contact address of the ACME account.
	Email string `json:"email,omitempty" project:"confined"`
	// Secret is the name of a Secret with the key ca, for a server with a private certificate authority, or the keys eab-kid and eab-hmac-key, for
	// an external account binding, or all three.
	Secret string `json:"secret,omitempty"`
}

// The directories that every cluster allows.
const (
	LetsEncrypt        = "https://acme-v02.api.letsencrypt.org/directory"
	LetsEncryptStaging = "https://acme-staging-v02.api.letsencrypt.org/directory"
)

// The keys of a certificate chain and its private key, in a Secret and in a Certificate. Both are PEM.
const (
	TLSCert = "tls.crt"
	TLSKey  = "tls.key"
)

// MaxTLSHosts limits the hosts that spec.tls of one Ingress covers.
const MaxTLSHosts = 1000

// IngressTLSStatus is about the certificates that the cluster gets for an Ingress.
type IngressTLSStatus struct {
	// Thumbprints identify the ACME accounts whose challenges nodes answer, by the name of their Issuer.
	Thumbprints map[string]string `json:"thumbprints,omitempty"`
	// Errors say why a Certificate is not issued or renewed, by its name. Only the first ones are listed.
	Errors map[string]string `json:"errors,omitempty"`
}

// TLSSource names the object that has the certificate of some hosts, in the values TLSCert and TLSKey.
type TLSSource struct {
	Hosts  []string // "" stands for the rules without a host
	Source meta.Key // a Secret or a Certificate
}

// Issued reports whether the cluster gets the certificate by itself.
func (s TLSSource) Issued() bool { return s.Source.Kind == "Certificate" }

// TLSSources returns where the certificates of an Ingress are, whether they exist or not.
func TLSSources(i *Ingress) (all []TLSSource) {
	for _, t := range i.Spec.TLS {
		hosts := i.Spec.hostsOf(t)
		if t.Secret != "" {
			all = append(all, TLSSource{hosts, meta.Key{Kind: "Secret", Name: t.Secret}})
			continue
		}
		for _, host := range hosts {
			all = append(all, TLSSource{[]string{host}, meta.Key{Kind: "Certificate", Name: t.certificate(host).Name()}})
		}
	}
	return all
}

// WantedCertificates returns the certificates that the cluster has to get for an Ingress.
func WantedCertificates(i *Ingress) (all []*CertificateSpec) {
	for _, t := range i.Spec.TLS {
		if t.Issuer != "" {
			for _, host := range i.Spec.hostsOf(t) {
				all = append(all, t.certificate(host))
			}
		}
	}
	return all
}

func (t IngressTLS) certificate(host string) *CertificateSpec {
	return &CertificateSpec{Host: host, Issuer: t.Issuer, ACME: t.ACME}
}

// hostsOf returns the hosts of an entry of TLS.
func (s *IngressSpec) hostsOf(t IngressTLS) []string {
	if len(t.Hosts) > 0 {
		return t.Hosts
	}
	named := map[string]bool{}
	for _, other := range s.TLS {
		for _, host := range other.Hosts {
			named[host] = true
		}
	}
	var hosts []string
	for _, r := range s.Rules {
		if !named[r.Host] && !named[wildcardOver(r.Host)] {
			hosts = append(hosts, r.Host)
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// wildcardOver returns the wildcard that matches a name, or the host itself if none does.
func wildcardOver(host string) string {
	if _, parent, ok := strings.Cut(host, "."); ok && !isIPHost(host) {
		return "*." + parent
	}
	return host
}

func isIPHost(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

func (s *IngressSpec) defaultTLS() {
	for i := range s.TLS {
		if t := &s.TLS[i]; t.Issuer == IssuerACME {
			t.ACME.Directory = cmp.Or(t.ACME.Directory, LetsEncrypt)
		}
	}
}

// tlsReferences returns the Secrets that TLS names.
func (s *IngressSpec) tlsReferences() (keys []meta.Key) {
	for _, t := range s.TLS {
		if key := (meta.Key{Kind: "Secret", Name: cmp.Or(t.Secret, t.ACME.Secret)}); key.Name != "" && !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys
}

func (s *IngressSpec) checkTLS(p *meta.Problems, at string) {
	ruled, below := map[string]bool{}, map[string]bool{}
	for _, r := range s.Rules {
		ruled[r.Host], below[wildcardOver(r.Host)] = true, true
	}
	first, rest, total := map[string]string{}, "", 0
	for i, t := range s.TLS {
		here := at + index(i)
		t.checkSource(p, here)
		for j, host := range t.Hosts {
			field := here + ".hosts" + index(j)
			switch why := cmp.Or(checkTLSHost(host), t.checkIssuable(host)); {
			case why != "":
				p.Add(field, "%s", why)
			case first[host] != "":
				p.Add(field, "%s is also in %s; a host has one certificate", host, first[host])
			case !ruled[host] && !ruled[wildcardOver(host)] && !ruled[""] && !below[host]:
				p.Add(field, "no rule is for %s; add one, or leave the host out", host)
			}
			first[host] = here
		}
		total += len(t.Hosts)
		switch {
		case len(t.Hosts) > 0:
		case rest != "":
			p.Add(here+".hosts", "is required, since %s already has all remaining hosts", rest)
		default:
			rest = here
			total += s.checkDefaultHosts(p, here, t)
		}
	}
	if total > MaxTLSHosts {
		p.Add(at, "has %d hosts; at most %d are allowed in one Ingress", total, MaxTLSHosts)
	}
}

// checkDefaultHosts checks an entry without hosts, and returns how many it stands for.
func (s *IngressSpec) checkDefaultHosts(p *meta.Problems, at string, t IngressTLS) int {
	hosts := s.hostsOf(t)
	if len(hosts) == 0 && len(s.Rules) > 0 {
		p.Add(at, "has no effect, since the other entries cover all hosts; leave it out")
	}
	for _, host := range hosts {
		if why := t.checkIssuable(host); why != "" {
			p.Add(at, "%s", why)
		}
	}
	return len(hosts)
}

var tlsHostForm = meta.Pattern(`^(\*\.)?([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?\.)*[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)

// checkTLSHost returns why a certificate cannot have a host, or "".
func checkTLSHost(host string) string {
	const maxHost = 253
	if ip, err := netip.ParseAddr(host); err == nil {
		if plain := ip.Unmap().WithZone("").String(); plain != host {
			return "write this address as " + plain
		}
		return ""
	}
	if len(host) > maxHost || !tlsHostForm().MatchString(host) {
		return "is not a valid host; write a name in lower case like shop.example.org, a wildcard like *.example.org, or an IP address, without a port"
	}
	return ""
}

// checkIssuable returns why the issuer cannot sign for a host, or "".
func (t IngressTLS) checkIssuable(host string) string {
	const instead = "; use the issuer Internal, or a secret"
	switch {
	case t.Issuer != "" && host == "":
		return "a rule has no host, and a certificate needs one; list in hosts what clients connect to"
	case t.Issuer != IssuerACME:
	case strings.HasPrefix(host, "*."):
		return "ACME cannot validate the wildcard " + host + " by HTTP; list the names in hosts" + instead
	case isIPHost(host):
		return "ACME only supports host names, and " + host + " is an IP address" + instead
	}
	return ""
}

func (t IngressTLS) checkSource(p *meta.Problems, at string) {
	switch {
	case (t.Secret == "") == (t.Issuer == ""):
		p.Add(at, "needs either secret or issuer")
	case t.Secret != "" && meta.CheckName(t.Secret) != "":
		p.Add(at+".secret", "is not the name of a Secret") // it may be the key itself
	case t.Issuer == IssuerACME:
		t.ACME.check(p, at+".acme")
	case t.Secret == "" && t.Issuer != IssuerInternal:
		p.Add(at+".issuer", "%s", notAllowed(string(t.Issuer), []string{string(IssuerACME), string(IssuerInternal)}))
	case t.ACME != ACME{}:
		p.Add(at+".acme", "has no effect without issuer: ACME; leave it out")
	}
}

var emailForm = meta.Pattern(`^[^\s@,<>:?]{1,64}@[-A-Za-z0-9.]{1,253}$`)

func (a ACME) check(p *meta.Problems, at string) {
	checkDirectory(p, at+".directory", a.Directory)
	if a.Email != "" && !emailForm().MatchString(a.Email) {
		p.Add(at+".email", "%q is not a valid address; write it like ops@example.org", a.Email)
	}
	if a.Secret != "" && meta.CheckName(a.Secret) != "" {
		p.Add(at+".secret", "is not the name of a Secret")
	}
}

func checkDirectory(p *meta.Problems, at, directory string) {
	if u, err := url.Parse(directory); err != nil || u.Scheme != "https" || u.Hostname() == "" || u.User != nil {
		p.Add(at, "is not the address of an ACME directory; write https://HOST/PATH, without a login")
	}
}

// CheckACMEDirectory returns why the leader may not connect to a directory, or "".
func (s *ClusterSpec) CheckACMEDirectory(directory string) string {
	if directory == LetsEncrypt || directory == LetsEncryptStaging || slices.Contains(s.ACMEDirectories, directory) {
		return ""
	}
	return "this cluster does not allow the ACME directory " + directory +
		"; an administrator can: warrenctl edit cluster, and add it to the list acmeDirectories in its spec"
}

// ingressPermit refuses directories that the cluster does not allow, unless the Ingress has them already: its rules may have to be changed.
func ingressPermit(old, o meta.Object, get func(meta.Key) meta.Object, p *meta.Problems) {
	for i, t := range o.(*Ingress).Spec.TLS {
		same := func(was IngressTLS) bool { return was.ACME.Directory == t.ACME.Directory }
		if t.Issuer != IssuerACME || old != nil && slices.ContainsFunc(old.(*Ingress).Spec.TLS, same) {
			continue
		}
		cluster, ok := get(meta.Key{Kind: "Cluster", Name: ClusterName}).(*Cluster)
		if !ok {
			cluster = &Cluster{}
		}
		if why := cluster.Spec.CheckACMEDirectory(t.ACME.Directory); why != "" {
			p.Add("spec.tls"+index(i)+".acme.directory", "%s", why)
		}
	}
}
