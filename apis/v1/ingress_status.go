package v1

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
)

// IngressStatus is written by the leader.
type IngressStatus struct {
	// ObservedGeneration is the generation of the spec that this status is about.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// ObservedSecrets are the versions of the Secrets of spec.tls and basicAuth that it is about, by name.
	ObservedSecrets map[string]int64 `json:"observedSecrets,omitempty"`
	// Certificates are what nodes serve. A host keeps its certificate until there is another usable one.
	Certificates []ServedCertificate `json:"certificates,omitempty"`
	// Passwords are the versions of the Secrets of basicAuth that nodes use.
	Passwords []Source `json:"passwords,omitempty"`
	// Addresses are those of the first few selected nodes that are Ready.
	Addresses []string `json:"addresses,omitempty"`
	// Challenges has the thumbprint of an ACME account for each host whose challenges nodes answer.
	Challenges map[string]string `json:"challenges,omitempty"`
	// Inputs is a digest of what nodes have to serve, and Turn the revision at which that last changed.
	Inputs string `json:"inputs,omitempty"`
	Turn   int64  `json:"turn,omitempty"`
	// Served is set while all selected nodes that are able to have reported this turn, and there is at least one.
	Served bool `json:"served,omitempty"`
	// TLS is about the certificates that the cluster gets by itself.
	TLS IngressTLSStatus `json:"tls,omitzero"`
	// Conditions: Ready is True while the selected nodes serve all rules.
	Conditions meta.Conditions `json:"conditions,omitempty"`
}

// ServedCertificate is a certificate that the selected nodes are given.
type ServedCertificate struct {
	// Hosts are those that it is served for. The empty one stands for rules without a host.
	Hosts []string `json:"hosts"`
	// Source is the Secret or Certificate that has it, and its version.
	Source Source `json:"source"`
	// NotAfter is when it expires.
	NotAfter time.Time `json:"notAfter"`
}

// Reasons of the condition Ready of an Ingress.
const (
	IngressServing            = "Serving"
	IngressPending            = "Pending"            // the leader or a node has yet to see the latest change, or a task to listen
	IngressIssuing            = "Issuing"            // the cluster has yet to get a certificate
	IngressConflict           = "Conflict"           // an older Ingress, written at the same moment, has one of the routes
	IngressServiceMissing     = "ServiceMissing"     // the rule answers 503
	IngressPortMissing        = "PortMissing"        // likewise
	IngressWrongProtocol      = "WrongProtocol"      // the tasks expect TLS and the rule has none, or the reverse
	IngressNotListening       = "NotListening"       // the tasks have refused connections at the rule's port for a while
	IngressNoReadyTasks       = "NoReadyTasks"       // the rule answers 503; all else is well
	IngressPasswordsUnusable  = "PasswordsUnusable"  // the Secret of basicAuth is missing, or has a bad line
	IngressCertificateMissing = "CertificateMissing" // its Secret does not exist, or cannot be read
	IngressCertificateInvalid = "CertificateInvalid" // it cannot be parsed, or is for another key or other hosts
	IngressCertificateExpired = "CertificateExpired" // or is not valid yet
	IngressNoNodes            = "NoNodes"            // no node matches
	IngressNodesDown          = "NodesDown"          // all that do
	IngressNodeError          = "NodeError"          // a node cannot serve, as when a port is in use
)

// IngressReady returns the condition Ready of an Ingress. It is Pending while the status is about an earlier spec.
func IngressReady(i *Ingress) meta.Condition {
	if i.Status.ObservedGeneration < i.Metadata.Generation {
		return ingressUnseen
	}
	return i.Status.Conditions.Find(ConditionReady)
}

var ingressUnseen = meta.Condition{Type: ConditionReady, Status: meta.False, Reason: IngressPending, Message: "the leader has not processed the latest change yet"}

// IngressReadyWith is like IngressReady, but also Pending while the status is about earlier Secrets. get returns an object, or nil.
func IngressReadyWith(i *Ingress, get func(meta.Key) meta.Object) meta.Condition {
	names := i.Spec.PasswordSecrets()
	for _, t := range i.Spec.TLS {
		names = append(names, t.Secret)
	}
	for _, name := range names {
		if o := get(meta.Key{Kind: SecretKind.Name, Name: name}); o != nil && ContentVersion(o) > i.Status.ObservedSecrets[name] {
			return ingressUnseen
		}
	}
	return IngressReady(i)
}

// AnswersChallenges reports whether the selected nodes answer IngressChallenges. Nodes that are down or cannot serve are not waited for,
// since one of them would keep all certificates from being renewed.
func AnswersChallenges(i *Ingress) bool {
	st := &i.Status
	return st.Served && st.ObservedGeneration == i.Metadata.Generation && maps.Equal(st.Challenges, IngressChallenges(i))
}

// IngressForNodes returns the spec and the status that a node needs to serve an Ingress.
func IngressForNodes(i *Ingress) (IngressSpec, IngressStatus) {
	spec := i.Spec
	spec.TLS = slices.Clone(spec.TLS)
	for j := range spec.TLS {
		spec.TLS[j].ACME = ACME{}
	}
	return spec, IngressStatus{Certificates: i.Status.Certificates, Challenges: i.Status.Challenges, Turn: i.Status.Turn,
		Passwords: i.Status.Passwords}
}

// NodeIngress is what a node reports about its ingress, while an Ingress selects it.
type NodeIngress struct {
	// Turn says that the node serves each Ingress that selects it and has this turn or an earlier one.
	Turn int64 `json:"turn,omitempty"`
	// Ports are the TCP ports that it needs.
	Ports []int `json:"ports,omitempty"`
	// Error says why the node cannot serve, or not at all ports.
	Error string `json:"error,omitempty"`
	// BadCertificates says why the node cannot use certificates, by the name of their source.
	BadCertificates map[string]string `json:"badCertificates,omitempty"`
	// WrongProtocols says what tasks do instead of speaking the protocol of their rule, by keys such as
	// http://unifi:8443.
	WrongProtocols map[string]string `json:"wrongProtocols,omitempty"`
	// ClosedPorts has the ports at which no task of a service accepts connections, with the same keys.
	ClosedPorts map[string]ClosedPort `json:"closedPorts,omitempty"`
	// UI says why the page of a rule with ui does not answer, or is "Starting".
	UI string `json:"ui,omitempty"`
}

// UIStarting is the value of NodeIngress.UI until the page has answered or failed.
const UIStarting = "Starting"

// ClosedPort says for how long the tasks of a service have refused connections.
type ClosedPort string

// The values of ClosedPort.
const (
	ClosedRecently ClosedPort = "Recently" // for less than a minute, as while a task starts
	ClosedLong     ClosedPort = "Long"     // for a minute or more
)

// BackendLacksTLS is the value in NodeIngress.WrongProtocols for tasks that speak plain HTTP in place of HTTPS.
const BackendLacksTLS = "does not speak TLS"

// BackendURL returns the key in NodeIngress.WrongProtocols and ClosedPorts for a port of the tasks of a service.
func BackendURL(service string, targetPort int, https bool) string {
	if https {
		return fmt.Sprintf("https://%s:%d", service, targetPort)
	}
	return fmt.Sprintf("http://%s:%d", service, targetPort)
}
