package why

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/internal/kinds"
)

// descriptor says how the objects of a kind are assessed and explained.
type descriptor struct {
	kind    *meta.Kind
	assess  func(*Input, meta.Object) []Assessment
	explain func(*explainer, meta.Object)
}

func describeKind[P meta.Object](
	kind *meta.Kind, assess func(*Input, P) []Assessment, explain func(*explainer, P),
) descriptor {
	return descriptor{
		kind:    kind,
		assess:  func(v *Input, o meta.Object) []Assessment { return assess(v, o.(P)) },
		explain: func(s *explainer, o meta.Object) { explain(s, o.(P)) },
	}
}

// descriptors has the kinds with a health, causes before their effects. It is filled by init, since its functions refer to it.
var descriptors []descriptor

func init() {
	descriptors = []descriptor{
		describeKind(v1.NodeKind, (*Input).nodeAspects, (*explainer).node),
		describeKind(v1.UpgradeKind, (*Input).upgradeAspects, (*explainer).upgrade),
		describeKind(v1.VolumeKind, (*Input).volumeAspects, (*explainer).volume),
		describeKind(v1.GitSourceKind, (*Input).gitSourceAspects, (*explainer).gitSource),
		describeKind(v1.BundleKind, (*Input).bundleAspects, (*explainer).bundle),
		describeKind(v1.SetKind, (*Input).setAspects, func(s *explainer, set *v1.Set) { s.set(set) }),
		describeKind(v1.ServiceKind, (*Input).serviceAspects, (*explainer).service),
		describeKind(v1.TaskKind, (*Input).taskAspects, (*explainer).task),
		describeKind(v1.JobKind, (*Input).jobAspects, (*explainer).job),
		describeKind(v1.CronJobKind, (*Input).cronJobAspects, (*explainer).cronJob),
		describeKind(v1.CertificateKind, (*Input).certificateAspects, (*explainer).certificate),
		describeKind(v1.IngressKind, (*Input).ingressAspects, (*explainer).ingress),
		describeKind(v1.RelayKind, (*Input).relayAspects, (*explainer).relay),
		describeKind(v1.FloatingAddressKind, (*Input).floatingAddressAspects, (*explainer).floatingAddress),
		describeKind(v1.LogTargetKind, (*Input).logTargetAspects, (*explainer).logTarget),
		describeKind(v1.LogShipperKind, (*Input).logShipperAspects, (*explainer).logShipper),
		describeKind(v1.BackupTargetKind, (*Input).backupTargetAspects, (*explainer).backupTarget),
		describeKind(v1.BackupSeriesKind, (*Input).backupSeriesAspects, (*explainer).backupSeries),
		describeKind(v1.NotificationKind, (*Input).notificationAspects, (*explainer).notification),
		describeKind(v1.CustomResourceKind, (*Input).customAspects, (*explainer).custom),
	}
}

// descriptorOf returns a descriptor without functions for a kind that has no health, and false for an unknown one.
func descriptorOf(kind string) (descriptor, bool) {
	i := slices.IndexFunc(descriptors, func(d descriptor) bool { return d.kind.Name == kind })
	if i < 0 {
		return descriptor{}, kinds.Of(kind).Health == kinds.NoHealth
	}
	return descriptors[i], true
}

// Kinds returns the kinds that have a health and an explanation, causes before their effects.
func Kinds() (all []*meta.Kind) {
	for _, d := range descriptors {
		all = append(all, d.kind)
	}
	return all
}

// AssessedKinds returns the names of the kinds that assessments read.
func AssessedKinds() []string {
	names := []string{v1.EventKind.Name, v1.SecretKind.Name, v1.ConfigKind.Name, v1.ClusterKind.Name,
		v1.CustomResourceDefinitionKind.Name}
	for _, kind := range Kinds() {
		names = append(names, kind.Name)
	}
	return names
}

// Reads completes the inputs of a controller that calls InputOf. The kinds that it adds trigger no run.
func Reads(inputs []control.Input) []control.Input {
	for _, kind := range AssessedKinds() {
		if !slices.ContainsFunc(inputs, func(in control.Input) bool { return in.Kind == kind }) {
			inputs = append(inputs, control.Input{Kind: kind, Items: control.NoItems})
		}
	}
	return inputs
}

// InputOf returns the input for assessments by a controller.
func InputOf(tx *control.Tx) Input {
	return Input{Snapshot: tx.Snapshot(AssessedKinds()...), Now: tx.Now()}
}

// get returns an object by name, or nil.
func get[R any, P meta.Ptr[R]](v *Input, name string) P {
	o, _ := v.object(meta.Key{Kind: meta.KindOf[R, P](), Name: name}).(P)
	return o
}
