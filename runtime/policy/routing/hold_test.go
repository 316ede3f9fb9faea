package routing

import (
	"fmt"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// ruleOf parses "HOST/PATH CHECK...". A check is a network, sso, or the Secret of a password.
func ruleOf(text string) v1.IngressRule {
	words := strings.Fields(text)
	host, path, _ := strings.Cut(words[0], "/")
	r := v1.IngressRule{Host: host, Path: "/" + path, PathType: v1.PathPrefix, Service: "web"}
	for _, word := range words[1:] {
		switch {
		case word == "elsewhere":
			r.Service = "other"
		case word == "sso":
			r.ForwardAuth = &v1.IngressForwardAuth{Service: word}
		case strings.Contains(word, "/"):
			r.Allow = &v1.IngressAllow{Addresses: strings.Split(word, "+")}
		default:
			r.BasicAuth = &v1.IngressBasicAuth{Secret: word}
		}
	}
	return r
}

func textOf(r v1.IngressRule) string {
	text := r.Host + r.Path
	if r.Allow != nil {
		text += fmt.Sprint(" ", r.Allow.Addresses)
	}
	if r.BasicAuth != nil {
		text += " " + r.BasicAuth.Secret
	}
	if r.ForwardAuth != nil {
		text += " sso"
	}
	return text
}

func TestHold(t *testing.T) {
	ingress := func(rules string) []*v1.Ingress {
		ing := meta.New[v1.Ingress]("door")
		for text := range strings.SplitSeq(rules, ", ") {
			ing.Spec.Rules = append(ing.Spec.Rules, ruleOf(text))
		}
		return []*v1.Ingress{ing}
	}
	for name, c := range map[string]struct{ earlier, now, want string }{
		"password":         {"a/ staff", "a/", "a/ staff"},
		"forwardAuth":      {"a/ sso", "a/", "a/ sso"},
		"one of two":       {"a/ sso staff", "a/ sso", "a/ staff sso"},
		"other passwords":  {"a/ staff", "a/ fewer", "a/ fewer"},
		"another login":    {"a/ staff", "a/ sso", "a/ sso"},
		"allowlist":        {"a/ 10.0.0.0/24", "a/ staff", "a/ [10.0.0.0/24] staff"},
		"wider":            {"a/ 10.0.0.0/24+11.0.0.0/8", "a/ 10.0.0.0/8", "a/ [10.0.0.0/24]"},
		"narrower":         {"a/ 10.0.0.0/8", "a/ 10.0.0.0/24", "a/ [10.0.0.0/24]"},
		"disjoint":         {"a/ 10.0.0.0/8", "a/ 11.0.0.0/8", "a/ []"},
		"rule removed":     {"a/, a/admin staff", "a/", "a/, a/admin staff"},
		"open rule added":  {"a/ staff", "a/ staff, a/x", "a/ staff, a/x staff"},
		"was open":         {"a/ staff, a/logo", "a/, a/logo", "a/ staff, a/logo"},
		"to any host":      {"a/admin staff", "/", "/, /admin staff"},
		"from any host":    {"/ staff", "a/", "a/ staff"},
		"to other service": {"a/, a/admin staff", "a/, a/admin elsewhere", "a/, a/admin"},
		"route removed":    {"a/ staff, b/", "b/", "b/"},
	} {
		web := meta.New[v1.Service]("web")
		web.Metadata.Annotate(Annotation, History{{Rules: rulesTo("web", ingress(c.earlier))}}.String())
		served, _ := Hold(ingress(c.now), func(name string) *v1.Service { return map[string]*v1.Service{"web": web}[name] })
		var got []string
		for _, r := range served[0].Spec.Rules {
			got = append(got, textOf(r))
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: serves %q, want %q", name, got, c.want)
		}
	}
}
