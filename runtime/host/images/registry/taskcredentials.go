package registry

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"warren.io/warren/runtime/manifest/textfile"
)

// The keys of a Secret with logins: docker's config.json in the first, as in Kubernetes, or one login in the other three.
const (
	keyFile     = ".dockerconfigjson"
	keyRegistry = "registry"
	keyUser     = "username"
	keyPassword = "password"
)

// TaskCredentials are the logins of a task, in addition to those of the node. The zero value has none. Equal logins are equal values.
type TaskCredentials struct{ file string }

// String keeps them out of logs.
func (TaskCredentials) String() string { return "(not shown)" }

// GoString does, too.
func (l TaskCredentials) GoString() string { return l.String() }

// ReadTaskCredentials reads them from the values of a Secret. Its errors quote none of these.
func ReadTaskCredentials(values map[string][]byte) (TaskCredentials, error) {
	data, whole := values[keyFile]
	if !whole {
		one := map[string]string{}
		for _, key := range []string{keyRegistry, keyUser, keyPassword} {
			one[key] = strings.TrimRight(string(values[key]), "\r\n") // echo and editors add one at the end of a file
			if one[key] == "" {
				return TaskCredentials{}, fmt.Errorf("it has no key %s; a login for images is either %s, or %s, %s and %s", key, keyFile, keyRegistry, keyUser, keyPassword)
			}
		}
		data, _ = json.Marshal(logins{Auths: map[string]auth{one[keyRegistry]: {Username: one[keyUser], Password: one[keyPassword]}}}) // cannot fail
	}
	data, _ = textfile.Decode(data) // whether it is JSON is checked next
	var file logins
	if err := json.Unmarshal(data, &file); err != nil { // not wrapped: the error might quote it
		return TaskCredentials{}, errors.New("its key " + keyFile + " is not valid JSON")
	}
	// Helpers are programs of the machine where the file was written. A Secret cannot run any here.
	data, _ = json.Marshal(logins{Auths: file.Auths})
	return TaskCredentials{string(data)}, nil
}

// Has reports whether there is a login for a name, which is HOST or HOST/REPOSITORY.
func (l TaskCredentials) Has(name string) bool {
	user, secret, err := l.login(name)
	return err != nil || user != "" || secret != ""
}

func (l TaskCredentials) login(name string) (user, secret string, err error) {
	return readLogin([]byte(l.file), name, helperEnv)
}

// loginFrom prefers the login of a task to that of the machine, and that to the cluster's.
func (s *Source) loginFrom(own TaskCredentials, name string) (user, secret string, err error) {
	if user, secret, err := own.login(name); err != nil || user != "" || secret != "" {
		return user, secret, err
	}
	if user, secret, err := s.login(name); err != nil || user != "" || secret != "" {
		return user, secret, err
	}
	return s.clusterLogin(name)
}
