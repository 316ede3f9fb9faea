# Changes the role of a user, who must have logged in already. See: warrenctl help users
apiVersion: warren.io/v1
kind: User
metadata:
  name: anna
spec:
  role: operator # viewer, operator or admin
