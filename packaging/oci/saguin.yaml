# The configuration of the container image. Set SAGUIN_ variables to change it, or mount your own file
# at /etc/saguin/saguin.yaml.
#
# With SAGUIN_USER and SAGUIN_PASSWORD, clients and the page on port 9883 need that login. Without them,
# MQTT admits nobody, unless you admit everybody with SAGUIN_BROKER__MQTT__ALLOW_ANONYMOUS=true.

broker:
  mqtt:
    listen:
      tcp:
        address: "${env:SAGUIN_BIND:-*}:${env:SAGUIN_MQTT_PORT:-1883}"
  storage:
    providers:
      disk:
        page_size: 512 # spares an SD card; 4096 is faster under load. A file keeps the size it began with
