package server

import (
	"net/http"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

// This server has no node, so a request that is admitted ends as not served.
func TestNodeRoutesAreForAdministrators(t *testing.T) {
	c := newCluster(t, nil)
	methods := map[string]string{"process": "GET", "log": "GET", "check": "GET", "restart": "POST", "reboot": "POST"}
	for role, want := range map[v1.Role]int{v1.RoleOperator: http.StatusForbidden, v1.RoleAdmin: http.StatusNotFound} {
		user := c.login(t, role, "an-"+string(role))
		web := &http.Client{Transport: &http.Transport{TLSClientConfig: user.keys.TLS(), DisableKeepAlives: true}}
		for path, method := range methods {
			request, err := http.NewRequestWithContext(t.Context(), method, "https://"+c.address+"/v1/nodes/n1/"+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			answer, err := web.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			_ = answer.Body.Close()
			if answer.StatusCode != want {
				t.Errorf("%s as %s: status %d, want %d", path, role, answer.StatusCode, want)
			}
		}
	}
}
