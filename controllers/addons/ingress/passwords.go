package ingress

import (
	"cmp"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// pinPasswords puts the present versions of the Secrets of basicAuth into a status. Unlike a certificate, an earlier
// version is never kept: it may have a user who was removed. served is the Ingress with the checks that it keeps,
// and isLasting says that no update is about to end those.
func pinPasswords(tx *control.Tx, ing, served *v1.Ingress, isLasting bool, st *v1.IngressStatus) (fault problem) {
	st.Passwords = nil
	for _, name := range served.Spec.PasswordSecrets() {
		secret, ok := control.Get[v1.Secret](tx, name)
		if !ok && !slices.Contains(ing.Spec.PasswordSecrets(), name) {
			// It was pruned with its check. Nodes still have the last version, without which the route answers 503.
			if i := slices.IndexFunc(ing.Status.Passwords, func(s v1.Source) bool { return s.Name == name }); i >= 0 {
				st.Passwords = append(st.Passwords, ing.Status.Passwords[i])
				continue
			}
			if !isLasting {
				continue
			}
		}
		if !ok {
			missing := problemf(v1.IngressPasswordsUnusable, "secret %s does not exist, so its rules answer 503", name)
			fault = cmp.Or(fault, missing)
			continue
		}
		if st.ObservedSecrets == nil {
			st.ObservedSecrets = map[string]int64{}
		}
		version := v1.ContentVersion(secret)
		st.ObservedSecrets[name] = version
		st.Passwords = append(st.Passwords, v1.Source{Kind: v1.SecretKind.Name, Name: name, Version: version})
	}
	return fault
}

// badPasswords returns the first problem that a node has found in the htpasswd files of an Ingress.
func badPasswords(ing *v1.Ingress, report *v1.NodeIngress) problem {
	for _, r := range ing.Spec.Rules {
		if a := r.BasicAuth; a != nil {
			if why := report.BadCertificates[a.Secret+"/"+a.FileKey()]; why != "" {
				return problemf(v1.IngressPasswordsUnusable, "key %s of secret %s: %s", a.FileKey(), a.Secret, why)
			}
		}
	}
	return problem{}
}
