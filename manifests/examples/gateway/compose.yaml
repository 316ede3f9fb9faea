# A gateway that reads a scale, publishes and displays its weights, and names the machines of its site. See README.md.
name: gateway

x-debian: &debian
  image: warren.io/gateway:1
  restart: always
  init: true

services:
  broker:
    <<: *debian
    command: mosquitto -c /etc/mosquitto/mosquitto.conf
    ports: ["1883:1883"]
    volumes:
      - ./mosquitto.conf:/etc/mosquitto/mosquitto.conf:ro
      - messages:/var/lib/mosquitto
    healthcheck:
      test: [CMD, mosquitto_sub, -t, health, -E]

  names:
    <<: *debian
    command: dnsmasq --keep-in-foreground --log-facility=- --conf-dir=/etc/dnsmasq.d,*.conf
    network_mode: host # cluster.yaml allows it
    volumes: ["./dnsmasq.d:/etc/dnsmasq.d:ro"]

  scale:
    <<: *debian
    command: [socat, -u, "OPEN:/dev/scale,b9600,raw,echo=0", "EXEC:mosquitto_pub -h broker -t scale/weight -l -r -q 1"]
    devices: ["/dev/ttyUSB0:/dev/scale"]
    depends_on:
      broker: {condition: service_healthy} # at a shutdown the broker stops last

  display:
    <<: *debian
    command: Xvfb :0 -ac -nolock -noreset -extension GLX -screen 0 1024x768x24
    ipc: shareable
    volumes: ["sockets:/tmp/.X11-unix"]

  panel:
    <<: *debian
    command: bash /panel.sh
    environment: {DISPLAY: ":0"}
    ipc: service:display # X clients pass images in shared memory
    volumes:
      - ./panel.sh:/panel.sh:ro
      - sockets:/tmp/.X11-unix
      - /etc/localtime:/etc/localtime:ro
    depends_on:
      broker: {condition: service_healthy}

volumes:
  messages: {}
  sockets: {}
