package proxy

import (
	"fmt"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/routing"
)

// passwordsID identifies one version of an htpasswd file.
func passwordsID(s *host.RouteSteps) string {
	return fmt.Sprintf("%s/%s/%d/%x", s.Passwords.Name, s.Rule.BasicAuth.FileKey(), s.Passwords.Version,
		weight(s.Passwords.Sealed, ""))
}

// readPasswords returns the value of config.Passwords, and what is wrong with the files, by SECRET/KEY.
func (s *Supervisor) readPasswords(routes []host.Route) (files map[string]map[string]string, bad map[string]string) {
	files, bad = map[string]map[string]string{}, map[string]string{}
	for _, r := range routes {
		if r.Steps == nil || r.Steps.Rule.BasicAuth == nil || r.Steps.Passwords.Sealed == "" {
			continue
		}
		id, a := passwordsID(r.Steps), r.Steps.Rule.BasicAuth
		if files[id] != nil {
			continue
		}
		values, err := s.Decrypt(r.Steps.Passwords)
		if err == nil {
			files[id], err = routing.ParsePasswords(string(values[a.FileKey()]))
		}
		if err != nil {
			bad[a.Secret+"/"+a.FileKey()] = err.Error()
		}
	}
	return files, bad
}
