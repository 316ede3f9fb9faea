package v1

// AnnotationKubernetes marks an object from a Kubernetes manifest with what it was there, as in staging/Deployment/web. Its name cannot
// tell that: web of staging is called staging-web. If a workload is named after a Service that selects it, that name follows.
const AnnotationKubernetes = "kubernetes.warren.io/origin"
