# shellcheck shell=sh
# The names and addresses by which clients reach this machine. They come from the kernel, because a
# small system has neither `ip` nor `hostname`.

# Prints the lasting addresses that other machines can use, one a line, with IPv4 first.
machine_addresses() {
  [ ! -r /proc/net/fib_trie ] ||
    awk '/\/32 host LOCAL/ && last !~ /^127\./ && !seen[last]++ { print last } { last = $2 }' /proc/net/fib_trie
  # Scope 00 is global. Odd flags mark a temporary address, and 0x20 one that is going out of use.
  # The groups are written as openssl prints them, so that addresses compare as text.
  [ ! -r /proc/net/if_inet6 ] || awk '$4 == "00" && $5 ~ /[014589cd][02468ace]$/ {
    for (i = 0; i < 8; i++) {
      group = substr($1, 4 * i + 1, 4)
      while (group ~ /^0./) group = substr(group, 2)
      printf "%s%s", group, (i < 7 ? ":" : "\n")
    }
  }' /proc/net/if_inet6
}

# Prints the IPv4 addresses, first those of the default route's interface. No device reaches the networks
# that containers and virtual machines have inside this one, so those are left out.
addresses_for_devices() {
  machine_addresses | awk '
    # The kernel prints an address of a route in hex, with its last byte first.
    function digit(hex, at) { return index("0123456789ABCDEF", substr(hex, at, 1)) - 1 }
    function byte(hex, i) { return 16 * digit(hex, 9 - 2 * i) + digit(hex, 10 - 2 * i) }
    function interface_of(address,    bytes, route, i) {
      split(address, bytes, ".")
      for (route = 1; route <= routes; route++) {
        for (i = 1; i <= 4 && bytes[i] - bytes[i] % (256 - byte(mask[route], i)) == byte(network[route], i); i++) continue
        if (i > 4) return interface[route]
      }
    }
    BEGIN {
      while ((getline <"/proc/net/route") > 0) {
        if ($8 == "00000000") is_default[$1] = 1
        else if ($3 == "00000000") { interface[++routes] = $1; network[routes] = $2; mask[routes] = $8 }
      }
    }
    /:/ { next }
    { name = interface_of($0) }
    name in is_default { print; next }
    name ~ /^(docker|podman|cni|flannel|virbr|lxcbr|lxdbr|incusbr|hassio)/ { next }
    name !~ /^br-[0-9a-f]+$/ || length(name) != 15 { others = others $0 "\n" }
    END { printf "%s", others }'
}

# Prints them all as the alternative names of a certificate.
machine_names() (
  host=$(uname -n)
  {
    printf 'DNS:%s\n' "$host" "${host%%.*}" "${host%%.*}.local" localhost
    # The name with its domain may need a name server, which may not answer.
    timeout 3 hostname -f 2>/dev/null | sed 's/^/DNS:/'
    printf 'IP:%s\n' 127.0.0.1 0:0:0:0:0:0:0:1
    machine_addresses | sed 's/^/IP:/'
  } | usable_names
)

# Passes on each well-formed line DNS:NAME or IP:ADDRESS once, in lower case. Some clients refuse a
# whole certificate for one malformed name.
usable_names() {
  awk '
    function is_host(name,    labels, count, i) {
      sub(/^\*\./, "", name)
      count = split(name, labels, ".")
      for (i = 1; i <= count; i++) {
        if (labels[i] !~ /^[a-z0-9_-]+$/ || labels[i] ~ /^-|-$/ || length(labels[i]) > 63) return 0
      }
      return count > 0 && length(name) <= 253 && labels[count] !~ /^[0-9]+$/
    }
    function is_ipv4(name,    parts, i) {
      if (split(name, parts, ".") != 4) return 0
      for (i = 1; i <= 4; i++) if (parts[i] !~ /^[0-9]+$/ || parts[i] + 0 > 255) return 0
      return 1
    }
    /^(DNS|IP):/ {
      name = tolower(substr($0, index($0, ":") + 1))
      sub(/\.$/, "", name)
      if (seen[name]++) next
      if (is_ipv4(name) || ($0 ~ /^IP:/ && name ~ /^[0-9a-f:]+$/)) print "IP:" name
      else if (is_host(name)) print "DNS:" name
    }'
}
