//go:build e2e

package vm

import "testing"

// TestInotify needs a machine with only version 2 of control groups, and one whose limits it may change.
func TestInotify(t *testing.T) {
	const limit = "/proc/sys/fs/inotify/max_user_instances"
	m := boot(t, Config{Name: "inotify", Arch: "amd64"})
	m.Sh("mkdir /payload && cd /payload && tar -xf /dev/vdb && cp bin/warren /bin/ && ln -s warren /bin/warrenctl")
	m.Sh("echo 128 >" + limit)
	m.Sh("warren run >/root/warren.log 2>&1 &")
	m.AwaitSh("warrenctl image import /payload/hello.tar")
	if got := m.Sh("cat " + limit); got != "2048" {
		t.Errorf("root may have %s instances, want 2048", got)
	}

	m.Sh("echo 0 >" + limit) // as if a task had taken all
	m.Sh(`cat >/root/web.yaml <<END
apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec: {image: "warren.io/hello:1", resources: {limits: {memory: 32Mi}}}
END`)
	m.AwaitSh("warrenctl apply -f /root/web.yaml")
	m.AwaitSh("warrenctl get tasks | grep ' Running '")
	m.Sh("! warrenctl exec task/web-1-1 -- /hello -eat 64Mi")
	m.AwaitSh("warrenctl get events | grep 'OOMKilled.*one of its processes was killed'")
}
