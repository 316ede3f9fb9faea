//go:build e2e

package network

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/postgres"
)

// slow listens at its own name, and is healthy once early has reached it there. nginx looks up app once, when it starts.
const proxyProject = `name: front
services:
  app: {image: "warren.io/hello:1", environment: {GREETING: %s}}
  proxy:
    image: warren.io/notes:1
    command: [nginx, -c, /proxy.conf]
    ports: ["8080:80"]
    configs: [{source: proxy, target: /proxy.conf}]
    depends_on: [app]
  slow:
    image: warren.io/notes:1
    command: sh -c 'exec python3 -m http.server --bind slow 80 2>/tmp/log'
    healthcheck:
      test: grep -q from-early /tmp/log && python3 -c 'import socket; socket.create_connection(("slow", 80))'
      interval: 1s
      retries: 300
  early:
    image: warren.io/notes:1
    command:
      - bash
      - -c
      - getent hosts slow && until printf 'GET /from-early\r\n\r\n' >/dev/tcp/slow/80; do sleep 0.2; done && exec sleep inf
    init: true
    restart: "no"
    depends_on: [slow]
configs:
  proxy:
    content: |
      daemon off;
      events {}
      http { server { listen 80; location / { proxy_connect_timeout 3s; proxy_pass http://app:8080; } } }
`

// TestProxyAfterUpdate checks with nginx that a name keeps its address, and that a service is reached before it is healthy.
func TestProxyAfterUpdate(t *testing.T) {
	harness.Local(t, "../../hack/notes-image").Must()
	m := harness.New(t).Start("m")[0]
	m.Ctl("image", "import", postgres.Image)
	client := &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: m.Dial}}
	var proxy string
	for _, greeting := range []string{"first-greeting", "second-greeting"} {
		m.Apply(fmt.Sprintf(proxyProject, greeting), "--wait")
		m.AwaitTasks(4)
		m.Await("nginx answers with "+greeting, func() bool {
			r, err := client.Get("http://127.0.0.1:8080/env")
			if err != nil {
				return false
			}
			defer r.Body.Close()
			body, _ := io.ReadAll(r.Body)
			return strings.Contains(string(body), greeting)
		})
		task := taskOf(m, "front-proxy")
		if task.Status.Restarts > 0 || proxy != "" && proxy != task.Metadata.Name {
			t.Errorf("nginx was started again: %s, %d restarts", task.Metadata.Name, task.Status.Restarts)
		}
		proxy = task.Metadata.Name
	}
}
