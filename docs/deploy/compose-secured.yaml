# Runs three voters on one machine, with TLS, logins and ACLs. Each container mounts only its own
# directory in ./secrets. README.md shows how to create these directories.
# Other containers connect to quorate-1:9092, and applications on the host to 127.0.0.1:9092.
name: quorate-secured

x-node: &node
  image: quorate:local
  command:
    - start
    - --dir=/var/lib/quorate
    - --voters=1@quorate-1:9093,2@quorate-2:9093,3@quorate-3:9093
    - --config=/etc/quorate/secured.properties
    - --set=super.users=User:quorate-1;User:quorate-2;User:quorate-3;User:admin
    # This map replaces the one in secured.properties, so that it also covers the listener HOST.
    - --set=listener.security.protocol.map=CLIENT:SASL_SSL,HOST:SASL_SSL,CONTROLLER:SSL
  restart: unless-stopped

x-environment: &environment
  # After its first request, a Kafka client connects to the addresses that the nodes advertise.
  # Containers and the host reach a node at different addresses, so they need separate listeners.
  QUORATE_LISTENERS: CLIENT://:9092,HOST://:9094,CONTROLLER://:9093
  # The admin listener has no TLS and no logins, so its port is not published.
  QUORATE_ADMIN_LISTENER: ":9644"

services:
  quorate-1:
    <<: *node
    environment:
      <<: *environment
      QUORATE_ID: "1"
      QUORATE_ADVERTISED_LISTENERS: CLIENT://quorate-1:9092,HOST://127.0.0.1:9092
    ports: ["127.0.0.1:9092:9094"]
    volumes: ["data-1:/var/lib/quorate", "./secrets/quorate-1:/etc/quorate:ro"]
  quorate-2:
    <<: *node
    environment:
      <<: *environment
      QUORATE_ID: "2"
      QUORATE_ADVERTISED_LISTENERS: CLIENT://quorate-2:9092,HOST://127.0.0.1:9093
    ports: ["127.0.0.1:9093:9094"]
    volumes: ["data-2:/var/lib/quorate", "./secrets/quorate-2:/etc/quorate:ro"]
  quorate-3:
    <<: *node
    environment:
      <<: *environment
      QUORATE_ID: "3"
      QUORATE_ADVERTISED_LISTENERS: CLIENT://quorate-3:9092,HOST://127.0.0.1:9094
    ports: ["127.0.0.1:9094:9094"]
    volumes: ["data-3:/var/lib/quorate", "./secrets/quorate-3:/etc/quorate:ro"]

volumes:
  data-1:
  data-2:
  data-3:
