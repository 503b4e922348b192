# Runs three voters on one machine, with TLS, logins and ACLs. README.md shows how to build the
# image and create the secret.
# Other containers connect to quorate-1:9092, and applications on the host to 127.0.0.1:9092.
name: quorate

x-node: &node
  image: quorate:local
  command:
    - start
    - --dir=/var/lib/quorate
    - --voters=1@quorate-1:9093,2@quorate-2:9093,3@quorate-3:9093
    - --secret=/etc/quorate/secret
  restart: unless-stopped

x-environment: &environment
  # After its first request, a Kafka client connects to the addresses that the nodes advertise.
  # Containers and the host reach a node at different addresses, so they need separate listeners.
  QUORATE_LISTENERS: CLIENT://:9092,HOST://:9094,CONTROLLER://:9093
  # The admin listener has no TLS and no logins, so its port is not published.
  QUORATE_ADMIN_LISTENER: ":9644"
  # The commands of `docker compose exec` log in with this variable.
  QUORATE_SECRET_FILE: /etc/quorate/secret

services:
  quorate-1:
    <<: *node
    environment:
      <<: *environment
      QUORATE_ID: "1"
      QUORATE_ADVERTISED_LISTENERS: CLIENT://quorate-1:9092,HOST://127.0.0.1:9092
    ports: ["127.0.0.1:9092:9094"]
    volumes: ["data-1:/var/lib/quorate", "quorate-secret:/etc/quorate:ro"]
  quorate-2:
    <<: *node
    environment:
      <<: *environment
      QUORATE_ID: "2"
      QUORATE_ADVERTISED_LISTENERS: CLIENT://quorate-2:9092,HOST://127.0.0.1:9093
    ports: ["127.0.0.1:9093:9094"]
    volumes: ["data-2:/var/lib/quorate", "quorate-secret:/etc/quorate:ro"]
  quorate-3:
    <<: *node
    environment:
      <<: *environment
      QUORATE_ID: "3"
      QUORATE_ADVERTISED_LISTENERS: CLIENT://quorate-3:9092,HOST://127.0.0.1:9094
    ports: ["127.0.0.1:9094:9094"]
    volumes: ["data-3:/var/lib/quorate", "quorate-secret:/etc/quorate:ro"]

volumes:
  data-1:
  data-2:
  data-3:
  # Without this volume, `docker compose up` stops before it replaces any container. A quorum that
  # has no secret must keep its own file, with QUORATE_INSECURE: "true" in its environment.
  quorate-secret: {external: true}
