# A program that has to run as 32-bit code, on the arm64 nodes whose processor can do that.
apiVersion: warren.io/v1
kind: Service
metadata:
  name: label-printer
spec:
  image: registry.example.org/label-printer:2.4
  platform: linux/arm/v7 # Default: the variant of the image that suits the node
