//go:build e2e

package vm

import "testing"

// TestInotify needs a machine with only version 2 of control groups, and one whose limits it may change.
func TestInotify(t *testing.T) {
	parallel(t)
	const limit = "/proc/sys/fs/inotify/max_user_instances"
	m := boot(t, Config{Name: "inotify", Arch: "amd64"})
	m.sh("mkdir /payload && cd /payload && tar -xf /dev/vdb && cp bin/warren /bin/ && ln -s warren /bin/warrenctl")
	m.sh("echo 128 >" + limit)
	m.sh("warren run >/root/warren.log 2>&1 &")
	m.await("warrenctl image import /payload/hello.tar")
	if got := m.sh("cat " + limit); got != "2048" {
		t.Errorf("root may have %s instances, want 2048", got)
	}

	m.sh("echo 0 >" + limit) // as if a task had taken all
	m.sh(`cat >/root/web.yaml <<END
apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec: {image: "warren.io/hello:1", resources: {limits: {memory: 32Mi}}}
END`)
	m.await("warrenctl apply -f /root/web.yaml")
	m.await("warrenctl get tasks | grep ' Running '")
	m.sh("! warrenctl exec task/web-1-1 -- /hello -eat 64Mi")
	m.await("warrenctl get events | grep 'OOMKilled.*one of its processes was killed'")
}
