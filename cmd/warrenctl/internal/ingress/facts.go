// Package ingress has the verb certificate, and what other verbs show of Ingresses, Certificates and Issuers.
package ingress

import (
	"cmp"
	"fmt"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

// Facts returns the lines of describe.
func Facts(_ *ctl.Program, x *v1.Ingress) [][2]string {
	lines := [][2]string{{"nodes", cmp.Or(strings.Join(x.Spec.Nodes.Constraints, ", "), "all")}}
	if len(x.Status.Addresses) > 0 {
		lines = append(lines, [2]string{"addresses", strings.Join(x.Status.Addresses, ", ")})
	}
	for _, r := range x.Spec.Rules {
		to := r.Service + ctl.When(r.UI != nil, "the page of warrenctl ui") + ctl.When(r.Port != 0, fmt.Sprint(":", r.Port))
		to += ctl.When(r.Protocol == v1.BackendH2C || r.Protocol == v1.BackendHTTPS, " by "+string(r.Protocol))
		to += ctl.When(r.Allow != nil, ", for some addresses") + ctl.When(r.Redirect != nil, ", with a redirect")
		to += ctl.When(r.BasicAuth != nil, ", with basicAuth") + ctl.When(r.ForwardAuth != nil, ", with forwardAuth")
		lines = append(lines, [2]string{"route", r.Route() + " to " + to})
	}
	for _, c := range x.Status.Certificates {
		hosts := ctl.Collect(c.Hosts, func(host string) string { return cmp.Or(host, "*") })
		lines = append(lines, [2]string{"certificate", fmt.Sprintf("%s from %s, until %s",
			strings.Join(hosts, ", "), ctl.RefName(c.Source.Kind, c.Source.Name), c.NotAfter.UTC().Format("2006-01-02 15:04 MST"))})
	}
	if len(x.Spec.TLS) > 0 {
		lines = append(lines, [2]string{"HTTP", map[bool]string{true: "is served, too", false: "is redirected for hosts with TLS"}[x.Spec.AllowHTTP]})
	}
	return lines
}
