# A kind of your own, and an object of it. See: warrenctl help custom-resources
apiVersion: warren.io/v1
kind: CustomResourceDefinition
metadata:
  name: camera
spec:
  kind: Camera
  shortNames: [cam]
  schema:
    type: object
    required: [url]
    properties:
      url: {type: string, pattern: "^rtsp://", description: The address of the stream.}
      fps: {type: integer, minimum: 1, maximum: 60, description: Frames per second.}
  columns:
    - {name: URL, field: spec.url}
    - {name: FPS, field: spec.fps}
---
apiVersion: custom.warren.io/v1
kind: Camera
metadata:
  name: front
spec:
  url: rtsp://192.0.2.10/stream
  fps: 15
