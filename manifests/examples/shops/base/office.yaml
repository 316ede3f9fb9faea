apiVersion: warren.io/v1
kind: Notification
metadata: {name: office}
spec:
  site: ${SHOP}
  secret: office
  delay: 30s
---
apiVersion: warren.io/v1
kind: Secret
metadata: {name: office}
spec:
  stringData:
    url: ${OFFICE_URL}
    key: ${OFFICE_KEY}
