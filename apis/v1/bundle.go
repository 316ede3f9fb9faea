package v1

import (
	"encoding/base64"
	"fmt"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// Bundle defines which bundles of this name the cluster accepts, and records the current one. A bundle is one signed file that carries
// manifests and images to a site without a network connection.
type Bundle = meta.Resource[BundleSpec, BundleStatus]

// BundleSpec says who may sign the bundles, and what happens to one that fails.
type BundleSpec struct {
	// Verify are the public SSH keys that may sign the bundle, such as ssh-ed25519 AAAA... anna.
	Verify []string `json:"verify"`
	// HealthTimeout is how long to wait until all services that a bundle changes are running. Default 10m.
	HealthTimeout meta.Duration `json:"healthTimeout,omitempty"`
	// OnFailure is what happens if the services of a bundle fail or do not start in time: Rollback or Hold. Default Rollback, to the last bundle
	// whose services were healthy.
	OnFailure SourceFailure `json:"onFailure,omitempty"`
	// Decryption names the key for files encrypted with SOPS. Without it, such files are rejected.
	Decryption Decryption `json:"decryption,omitzero"`
	// AllowNodeSettings lets bundles change the settings of nodes.
	AllowNodeSettings bool `json:"allowNodeSettings,omitempty"`
}

// BundleStatus is written when a bundle is applied or refused.
type BundleStatus struct {
	// Number is the number of the current bundle. Only bundles with a greater number are accepted.
	Number int64 `json:"number,omitempty"`
	// Digest is the SHA-256 of the index of the current bundle, in hex.
	Digest string `json:"digest,omitempty"`
	// Signer is the key that signed the current bundle.
	Signer string `json:"signer,omitempty"`
	// Made is when the current bundle was created, and Applied when the cluster applied it.
	Made    time.Time `json:"made,omitzero"`
	Applied time.Time `json:"applied,omitzero"`
	// Objects is the number of objects in the current bundle.
	Objects int `json:"objects,omitempty"`
	// Services has the bundle of each service, if they come from several.
	Services map[string]string `json:"services,omitempty"`
	// Conditions: "Applied" is False if the last bundle was rejected or has failed. Healthy is True when its services are running.
	Conditions meta.Conditions `json:"conditions,omitempty"`
}

// maxBundleName leaves room for the prefix in the set label of the objects of a bundle.
const maxBundleName = 56

// Kind implements meta.Spec.
func (*BundleSpec) Kind() string { return "Bundle" }

// Default implements meta.Spec.
func (*BundleSpec) Default() {}

// CheckName implements meta.NameChecker.
func (*BundleSpec) CheckName(name string) string {
	if len(name) > maxBundleName {
		return fmt.Sprintf("is %d characters long; the name of a bundle may have at most %d", len(name), maxBundleName)
	}
	return ""
}

// Validate implements meta.Spec.
func (s *BundleSpec) Validate(p *meta.Problems, at string) {
	checkOnFailure(p, at, s.OnFailure, s.HealthTimeout)
	s.Decryption.check(p, at)
	if len(s.Verify) == 0 {
		p.Add(at+".verify", "is required: a public key like ssh-ed25519 AAAA... anna, as it is in ~/.ssh/id_ed25519.pub")
	}
	for i, key := range s.Verify {
		if !isPublicKey(key) {
			p.Add(at+".verify"+index(i), "%s", "is not a public SSH key; write one as it is in ~/.ssh/id_ed25519.pub: ssh-ed25519 AAAA... anna")
		}
	}
}

// isPublicKey reports whether a text is a public SSH key of a supported type.
func isPublicKey(text string) bool {
	kind, rest, _ := strings.Cut(strings.TrimSpace(text), " ")
	body, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
	blob, err := base64.StdEncoding.DecodeString(body)
	return err == nil && !strings.ContainsAny(text, "\r\n") && strings.HasPrefix(string(blob), "\x00\x00\x00"+string(rune(len(kind)))+kind) &&
		(strings.HasPrefix(kind, "ssh-ed25519") || strings.HasPrefix(kind, "ecdsa-sha2-") || kind == "ssh-rsa" || strings.HasPrefix(kind, "sk-"))
}

var bundleColumns = []meta.Column{
	column("NUMBER", func(b *Bundle, _ time.Time) string {
		if b.Status.Number == 0 {
			return "-"
		}
		return fmt.Sprint(b.Status.Number)
	}),
	column("STATUS", func(b *Bundle, _ time.Time) string {
		if reason := b.Status.Conditions.Find(ConditionApplied).Reason; reason != "" {
			return reason
		}
		return "New"
	}),
	column("SIGNED BY", func(b *Bundle, _ time.Time) string {
		if b.Status.Signer == "" {
			return "-"
		}
		return b.Status.Signer
	}),
	column("APPLIED", func(b *Bundle, now time.Time) string { return Age(b.Status.Applied, now) }),
	column("AGE", func(b *Bundle, now time.Time) string { return Age(b.Metadata.Created, now) }),
}
