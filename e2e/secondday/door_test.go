//go:build e2e

package secondday

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// door is what the site has all day, whatever happens to the apps: a floating address with an Ingress for each, and two CronJobs.
type door struct {
	address netip.Addr
	runs    map[string]int64 // the UIDs of the jobs that were seen, by their names
}

// cronJobs are the names of the CronJobs, and their bindings. The manager is the one node that no step removes.
var cronJobs = map[string]string{"by-leader": "", "by-node": "m"}

func (a *app) host() string { return a.name + ".shop.test" }

func (d *day) openDoor() {
	last := d.manager.Address.Masked().Addr().As4()
	last[3] = 250
	d.door = &door{address: netip.AddrFrom4(last), runs: map[string]int64{}}
	text := fmt.Sprintf("apiVersion: warren.io/v1\nkind: FloatingAddress\nmetadata: {name: door}\nspec: {address: %s}\n", d.door.address)
	for _, name := range meta.SortedKeys(cronJobs) {
		text += fmt.Sprintf("---\napiVersion: warren.io/v1\nkind: CronJob\nmetadata: {name: %s}\nspec: {schedule: '@every 5s', node: %q, "+
			"jobTemplate: {image: %q, args: [-exit, '0']}}\n", name, cronJobs[name], helloImage)
	}
	d.ctl("apply", "-f", d.write("door.yaml", text))
}

// route gives an app its Ingress. From then on some of its rows go through that.
func (d *day) route(a *app) {
	port := 8080
	if a.way.kubernetes {
		port = a.port
	}
	d.ctl("create", "ingress", a.name, "--rule", fmt.Sprintf("%s/*=%s:%d", a.host(), a.service(), port))
	a.rows.useDoor(d.door.address, a.host())
}

// checkDoor waits until the app takes a row at the floating address, and the CronJobs have succeeded since a step began.
func (d *day) checkDoor(a *app, began time.Time) {
	d.ctl("wait", "floatingaddress/door", "ingress/"+a.name, "--for", "condition=Ready")
	d.Await(a.host()+" acknowledges a row", func() bool { return a.rows.writeTo(d.T.Context(), a.rows.door.Load()) == nil })
	d.Await("the CronJobs run", func() bool {
		for _, j := range harness.Items[v1.Job](d.manager, "jobs") {
			if uid, seen := d.door.runs[j.Metadata.Name]; seen && uid != j.Metadata.UID && strings.HasPrefix(j.Metadata.Name, "by-") {
				d.T.Fatalf("%s has started twice", j.Metadata.Name)
			}
			d.door.runs[j.Metadata.Name] = j.Metadata.UID
		}
		all := harness.Items[v1.CronJob](d.manager, "cronjobs")
		return len(all) == len(cronJobs) && !slices.ContainsFunc(all, func(c v1.CronJob) bool { return c.Status.LastSuccessfulTime.Before(began) })
	})
}

// runJob runs a job that may write the app's volume. It has to wait for the service, and the service for it.
func runJob(d *day, a *app) {
	name := fmt.Sprint("job-", d.number)
	file := d.write(name+".yaml", fmt.Sprintf("apiVersion: warren.io/v1\nkind: Job\nmetadata: {name: %s}\nspec: {image: %q, backoffLimit: 0, "+
		"args: [-rows, /data/rows, -fail-after, 2s], mounts: [{path: /data, volume: %s}]}\n", name, helloImage, a.slots[1].volume))
	status := func() v1.JobStatus { return harness.Find[v1.Job](d.site.manager, "jobs", name).Status }
	d.ctl("apply", "-f", file)
	d.manager.AwaitOutput(regexp.QuoteMeta(a.slots[1].volume), "why", "job/"+name)
	d.awaitNewRow(a)
	d.ctl("scale", a.ref(), "--replicas", "0")
	d.Await("the job runs", func() bool {
		return status().Failed > 0 || slices.ContainsFunc(harness.Items[v1.Task](d.manager, "tasks"), func(t v1.Task) bool {
			return t.Metadata.Owner.Name == name && t.Status.Phase == v1.TaskRunning
		})
	})
	d.ctl("scale", a.ref(), "--replicas", "1")
	if _, all, code := d.try("wait", "job/"+name, "--for", "condition=Complete"); code == 0 {
		d.T.Fatalf("exit code 0, but the job has failed:\n%s", all)
	}
	d.settle(a)
	if d.ctl("apply", "-f", file); status().Failed != 1 || status().Active != 0 {
		d.T.Fatalf("the job has not run exactly once: %+v", status())
	}
	d.ctl("delete", "-f", file, "--wait")
}

// updateByHand changes an app without its file, and takes that back.
func updateByHand(d *day, a *app) {
	before := a.version
	a.version = d.next() + 1
	d.ctl("service", "update", a.service(), "--env-add", fmt.Sprint("VERSION=", a.version))
	d.checkUpdated(a)
	d.awaitNewRow(a)
	a.version = before
	d.ctl("service", "rollback", a.service())
	d.checkUpdated(a)
}
