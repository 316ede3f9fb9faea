package v1

// AnnotationKubernetes marks an object from a Kubernetes manifest with what it was there, as in staging/Deployment/web. Names here cannot tell
// that: web of the namespace staging is called staging-web, and a workload is named after the Service that selects it.
const AnnotationKubernetes = "kubernetes.warren.io/origin"
