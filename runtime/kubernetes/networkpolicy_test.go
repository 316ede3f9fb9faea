package kubernetes_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

func policy(namespace, name, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: %s, namespace: %s}, spec: {%s}}\n",
		name, namespace, spec)
}

const denyAll = "policyTypes: [Egress]"

// egressOf returns the refusals, or the egress of each workload as JSON without quotes, and then the warnings.
func egressOf(t *testing.T, text string) string {
	t.Helper()
	objects, warnings, err := convert(text)
	if err != nil {
		return "refused: " + err.Error()
	}
	var all []string
	for _, o := range objects {
		var e *v1.Egress
		switch o := o.(type) {
		case *v1.Service:
			e = o.Spec.Egress
		case *v1.Job:
			e = o.Spec.Egress
		case *v1.CronJob:
			e = o.Spec.JobTemplate.Egress
		}
		data, err := json.Marshal(e)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, o.Key().Name+"="+strings.ReplaceAll(string(data), `"`, ""))
	}
	slices.Sort(all)
	for _, w := range warnings {
		if !isOfInside(w) { // nearly all policies have it
			all = append(all, "warning: "+w.Path+": "+w.Reason)
		}
	}
	return strings.Join(all, " ")
}

func isOfInside(w manifest.Problem) bool {
	return strings.Contains(w.Reason, "can look up names") || strings.Contains(w.Reason, "talks only with")
}

// checkEgress compares each result with a text, in which "..." stands for anything.
func checkEgress(t *testing.T, all map[string]string) {
	t.Helper()
	for text, want := range all {
		got, parts := egressOf(t, text), strings.Split(want, "...")
		rest, found := strings.CutPrefix(got, parts[0])
		for _, part := range parts[1:] {
			_, after, has := strings.Cut(rest, part)
			rest, found = after, found && has
		}
		if !found || len(parts) == 1 && rest != "" {
			t.Errorf("%s\ngives %s\nwant  %s", text, got, want)
		}
	}
}

func repeated(n int, format string) string {
	var all []string
	for i := range n {
		all = append(all, fmt.Sprintf(format, i+1))
	}
	return strings.Join(all, ",")
}

func TestEgressRules(t *testing.T) {
	rules := func(text string) string {
		return web("", "") + policy("default", "p", denyAll+", egress: ["+text+"]")
	}
	const plc = "to: [{ipBlock: {cidr: 192.0.2.0/24}}]"
	ports := func(text string) string { return rules("{" + plc + ", ports: [" + text + "]}") }
	block := func(text string) string { return rules("{to: [{ipBlock: {" + text + "}}]}") }
	const dns = "ports: [{port: 53, protocol: UDP}, {port: 53}]"
	checkEgress(t, map[string]string{
		rules(""):                             "web={}",
		rules("{}"):                           "web=null",
		rules("{to: [], ports: []}"):          "web=null",
		rules("{" + plc + "}, {" + plc + "}"): "web={allow:[{to:192.0.2.0/24}]}",
		rules("{ports: [{port: 443}]}"):       "web={allow:[{to:0.0.0.0/0,ports:[443]},{to:::/0,ports:[443]}]}",
		ports(""):                             "web={allow:[{to:192.0.2.0/24}]}",
		ports("{protocol: UDP}"):              "web={allow:[{to:192.0.2.0/24,ports:[1-65535/udp]}]}",
		ports("{port: 80, endPort: 90}, {port: '7', protocol: UDP}"): "web={allow:[{to:192.0.2.0/24,ports:[80-90,7/udp]}]}",
		ports(repeated(17, "{port: %d}")):                            "web={allow:[{to:192.0.2.0/24,ports:[1,...,16]},{to:192.0.2.0/24,ports:[17]}]}",
		block("cidr: 10.1.2.3/8, except: [10.9.9.9/24]"):             "web={allow:[{to:10.0.0.0/8,except:[10.9.9.0/24]}]}",
		block("cidr: '2001:db8::/32'"):                               "web={allow:[{to:2001:db8::/32}]}",

		// What is left out must not widen a rule.
		ports("{port: modbus}"):                                             "web={} warning: spec.egress[0].ports[0].port: is left out...",
		ports("{port: 9, protocol: SCTP}"):                                  "web={} warning: spec.egress[0].ports[0]: is left out...",
		ports("{port: modbus}, {port: 502}"):                                "web={allow:[{to:192.0.2.0/24,ports:[502]}]} warning: ...",
		rules("{to: [{namespaceSelector: {}}]}"):                            "web={}",
		rules("{to: [{podSelector: {}}, {ipBlock: {cidr: 192.0.2.1/32}}]}"): "web={allow:[{to:192.0.2.1/32}]}",

		rules("{to: [{namespaceSelector: {}, podSelector: {matchLabels: {k8s-app: kube-dns}}}]}"): "web={}",
		rules("{to: [{namespaceSelector: {matchLabels: {name: kube-system}}}], " + dns + "}"):     "web={}",

		rules("null"):                                   "refused: ...spec.egress[0]: is empty",
		rules("{namespaceSelector: {}}"):                "refused: ...spec.egress[0].namespaceSelector: unknown field",
		rules("{to: [{}]}"):                             "refused: ...needs either an ipBlock or selectors",
		rules("{to: {ipBlock: {}}}"):                    "refused: ...to: is not a list",
		ports("80"):                                     "refused: ...is not a map",
		ports("{port: 0}"):                              "refused: ...needs a port from 1",
		ports("{port: 80-90}"):                          "refused: ...needs a port from 1",
		ports("{port: []}"):                             "refused: ...needs a port from 1",
		ports("{port: 90, endPort: 80}"):                "refused: ...must not be lower",
		ports("{endPort: 80}"):                          "refused: ...needs a port",
		ports("{port: 1, protocol: udp}"):               "refused: ...use one of TCP, UDP, SCTP",
		block(""):                                       "refused: ...is not a range",
		block("cidr: 192.0.2.1"):                        "refused: ...192.168.1.5/32 for one address",
		block("cidr: 10.0.0.0/8, except: [11.0.0.0/9]"): "refused: ...is not a part of 10.0.0.0/8",

		block("cidr: 10.0.0.0/8, except: [" + repeated(16, "10.%d.0.0/16") + "]"): "web={allow:...10.16.0.0/16]}]}",
		block("cidr: 10.0.0.0/8, except: [" + repeated(17, "10.%d.0.0/16") + "]"): "refused: ...at most 16",
		rules("{to: [" + repeated(100, "{ipBlock: {cidr: 10.%d.0.0/16}}") + "]}"): "web={allow:...10.100.0.0/16}]}",
		rules("{to: [" + repeated(101, "{ipBlock: {cidr: 10.%d.0.0/16}}") + "]}"): "refused: ...more than 100 destinations",
	})
}

func TestPolicyTypes(t *testing.T) {
	spec := func(text string) string { return web("", "") + policy("default", "p", text) }
	const rule = "egress: [{to: [{ipBlock: {cidr: 192.0.2.0/24}}]}]"
	checkEgress(t, map[string]string{
		spec(""):                               "web=null",
		spec(rule):                             "web={allow:[{to:192.0.2.0/24}]}",
		spec("ingress: [{}], " + rule):         "web={allow:[{to:192.0.2.0/24}]}",
		spec("ingress: [{}], egress: []"):      "web=null warning: spec.egress: has no effect, as in Kubernetes...",
		spec("policyTypes: [Ingress, Egress]"): "web={}",
		spec("policyTypes: [egress]"):          "refused: ...use one of Ingress, Egress",
		spec("egres: []"):                      "refused: ...the fields here are egress,",

		spec("policyTypes: [Ingress], ingress: [{}], " + rule): "web=null warning: spec.egress: has no effect...",
		spec("ingress: [{from: [{podSelector: {}}]}]"):         "web=null",
	})
}

func TestPoliciesSelectWorkloads(t *testing.T) {
	const pod = "template: {metadata: {labels: {app: batch}}, spec: {restartPolicy: Never, containers: [{name: c, image: 'a:1'}]}}"
	all := web("", "") + workload("StatefulSet", "default", "db", "", "", "") + workload("Deployment", "prod", "web", "", "", "") +
		"---\n{apiVersion: batch/v1, kind: Job, metadata: {name: job}, spec: {" + pod + "}}\n" +
		"---\n{apiVersion: batch/v1, kind: CronJob, metadata: {name: cron}, spec: {schedule: '@daily', jobTemplate: {spec: {" + pod + "}}}}\n"
	selecting := func(text string) string { return all + policy("default", "p", denyAll+", podSelector: {"+text+"}") }
	expression := func(text string) string { return selecting("matchExpressions: [{" + text + "}]") }
	allowWeb := func(name, rule string) string {
		return policy("default", name, denyAll+", podSelector: {matchLabels: {app: web}}, egress: [{"+rule+"}]")
	}
	checkEgress(t, map[string]string{
		selecting(""):                              "cron={} db={} job={} prod-web=null web={}",
		all + policy("prod", "p", denyAll):         "cron=null db=null job=null prod-web={} web=null",
		selecting("matchLabels: {app: web}"):       "cron=null db=null job=null prod-web=null web={}",
		selecting("matchLabels: {job-name: job}"):  "cron=null db=null job={} prod-web=null web=null",
		selecting("matchLabels: {app: web, a: b}"): "refused: ...selects no workload",
		policy("default", "p", denyAll):            "refused: ...selects no workload",

		expression("key: app, operator: In, values: [db, batch]"):     "cron={} db={} job={} prod-web=null web=null",
		expression("key: app, operator: NotIn, values: [db]"):         "cron={} db=null job={} prod-web=null web={}",
		expression("key: tier, operator: NotIn, values: [db]"):        "cron={} db={} job={} prod-web=null web={}",
		expression("key: job-name, operator: Exists"):                 "cron={} db=null job={} prod-web=null web=null",
		expression("key: job-name, operator: DoesNotExist"):           "cron=null db={} job=null prod-web=null web={}",
		expression("key: app, operator: NotIn"):                       "refused: ...values: are required",
		expression("key: app, operator: Equals, values: [db]"):        "refused: ...use one of In",
		selecting("app: web"):                                         "refused: ...podSelector.app: unknown field",
		selecting("matchLabels: {apps.kubernetes.io/pod-index: '0'}"): "refused: ...tasks have no label",

		selecting("") + allowWeb("a", "to: [{ipBlock: {cidr: 10.0.0.0/8}}]") + allowWeb("b", "to: [{ipBlock: {cidr: 11.0.0.0/8}}]"): "cron={} " +
			"db={} job={} prod-web=null web={allow:[{to:10.0.0.0/8},{to:11.0.0.0/8}]}",
		selecting("") + allowWeb("a", ""): "cron={} db={} job={} prod-web=null web=null",

		web("hostNetwork: true,", "") + policy("default", "p", denyAll): "web=null warning: hostNetwork: NetworkPolicy/p does not apply...",
	})
}

// Calico's policy has the same kind.
func TestPoliciesOfPlugins(t *testing.T) {
	check(t, []conversion{
		{"{apiVersion: projectcalico.org/v3, kind: NetworkPolicy, metadata: {name: p}, spec: {types: [Egress]}}", "refused", "not be enforced"},
		{"{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: p}, spec: {}}", "refused", "not be enforced"},
	})
}
