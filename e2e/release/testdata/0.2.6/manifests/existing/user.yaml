# Changes the role of a user, who must have logged in already. See: warrenctl help users
apiVersion: warren.io/v1
kind: User
metadata:
  name: anna
spec:
  role: technician # viewer, technician, operator or admin
  project: shop # all projects; only for a technician
