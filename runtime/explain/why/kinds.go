package why

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

func hasHealth(kind string) bool {
	return slices.ContainsFunc(health.Kinds(), func(k *meta.Kind) bool { return k.Name == kind })
}

// explain words the state of an object that has a health. A kind that needs no more than the message of its assessment
// is not listed.
func (s *explainer) explain(o meta.Object) {
	switch o := o.(type) {
	case *v1.Node:
		s.node(o)
	case *v1.Upgrade:
		s.upgrade(o)
	case *v1.Volume:
		s.volume(o)
	case *v1.GitSource:
		s.gitSource(o)
	case *v1.Bundle:
		s.bundle(o)
	case *v1.Set:
		s.set(o)
	case *v1.Service:
		s.service(o)
	case *v1.Task:
		s.task(o)
	case *v1.Job:
		s.job(o)
	case *v1.CronJob:
		s.cronJob(o)
	case *v1.Certificate:
		s.certificate(o)
	case *v1.Ingress:
		s.ingress(o)
	case *v1.Relay:
		s.relay(o)
	case *v1.FloatingAddress:
		s.floatingAddress(o)
	case *v1.LogTarget:
		s.logTarget(o)
	case *v1.LogShipper:
		s.logShipper(o)
	case *v1.BackupTarget:
		s.backupTarget(o)
	case *v1.BackupSeries:
		s.backupSeries(o)
	case *v1.Notification:
		s.notification(o)
	case *v1.CustomResource:
		s.custom(o)
	default:
		s.setCauseUpTo(health.Healthy, "is healthy")
	}
}
