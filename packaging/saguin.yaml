# The configuration of an installed broker: /etc/saguin/saguin.yaml. It answers on this machine only and
# keeps everything in one database. `saguin --check-config /etc/saguin/saguin.yaml --strict`
# checks a change, a restart applies it.

broker:
  id: saguin # what log lines and metrics call this broker
  start_link: false # the log never gets a link that allows everything on the page
  mqtt:
    listen:
      tcp:
        # Clients of other machines: ":1883" is every interface. Name a password_file first.
        address: 127.0.0.1:1883
    # `saguin --passwd add /etc/saguin/users.passwd NAME` makes one. What is named here has to be
    # readable to user saguin: with the Debian package that file is, and a key of TLS after `chmod 640`.
    # password_file: /etc/saguin/users.passwd
  operations: # the page, /health and /metrics, for this machine
    listen:
      tcp:
        address: 127.0.0.1:9883
  storage:
    default: disk
    default_retention_bytes: 256MiB
    providers:
      disk:
        type: sqlite
        file_path: /var/lib/saguin/saguin.db
        page_size: 512 # spares an SD card; 4096 is faster under load. A file keeps the size it began with

# Topics with a memory; all others are plain MQTT. For example:
#
# channels:
#   events: # every measurement, in order, replayed to whoever was away
#     type: append
#     filter: iot/+/devices/telemetry/#
#     upgrade_qos: true
#   state: # the current value of each topic
#     type: latest
#     filter: iot/+/devices/state
