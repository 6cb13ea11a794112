broker:
  id: plant
  loglevel: info
  pid_file: run/saguin.pid
  mqtt:
    listen:
      tcp:
        - name: a
          adress: ":1883"
        - address: "1884"
          tls:
            cert_file: /nowhere/c.pem
      ws:
        name: a
        address: ":8083"
        proxy_protocol: true
        same_origin: yes
      unix:
        path: run/x.sock
        mode: 0660
    allow_anonymous: false
    min_protocol_version: 3.2
    acl_file: /nowhere/acl
  operations:
    listen:
      tcp: 127.0.0.1:8083
    min_scrape_interval: 5s
  storage:
    default: disc
    default_retention_period: 7 days
    default_retention_bytes: 1GB
    providers:
      disk:
        type: sqlite
        file: /var/lib/x.db
        max_bytes: 1MiB
        flush_interval: 5s
        publish_commit_interval: 2ms
      disk2: { type: sqllite }
      ram: { type: memory }
  limits:
    max_connections: unlimited
    max_keepalive: 20h
    connect_timeout: 500ms
    max_message_size: -1
  retained: false
channels:
  Readings: { type: apend, filter: "#" }
  q: { type: queue, filter: "a/{b,c}", visibility_timeout: 0s, start: tail, retry: 5 }
  l: { type: latest, retention_bytes: 5, filter: a/+ }
  l2: { type: latest, filter: a/+, storage: nowhere }
bridge:
  x: {}
