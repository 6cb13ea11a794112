# shellcheck shell=sh
# Makes the site's CA and its two certificates, and renews the certificates. A key is written before
# its certificate and a renewal keeps it, so no interruption leaves a pair that does not match.

# Sets TLS, and says why if there can be none.
plan_certificates() {
  TLS=no
  tls_result="the site gets no TLS"
  if exists "$ETC/mqtt.pem" || [ -n "$FROM" ]; then tls_result="no certificate is made or renewed"; fi
  if ! has openssl; then
    note "openssl is not installed, so $tls_result. Install it, and run the setup again."
  elif ! openssl x509 -help 2>&1 | grep -q -e '-ext '; then
    note "This openssl is not OpenSSL 1.1.1 or newer, so $tls_result. Upgrade it, and run the setup again."
  elif [ "$(date +%s)" -lt "$BUILT_AT" ]; then
    note "The clock says $(date -u '+%F %R') UTC, which is before this version was built, so $tls_result." \
      "Set the clock, and run the setup again."
  else
    TLS=yes
  fi
}

# Sets TLS or REMOTE_PAGE to no if that certificate is missing and cannot be made.
make_certificates() {
  DAY=86400
  # This is well before the broker's warning, so a run that answers the warning always renews.
  RENEW_WITHIN=$((90 * DAY))
  TLS_WORK=$WORK/tls
  mkdir -p "$TLS_WORK"
  exists "$ETC/ca.pem" || make_ca
  {
    machine_names
    listed_names
    for tls_file in "$ETC/mqtt.pem" "$ETC/page.pem"; do
      if is_signed_by_ca "$tls_file"; then certificate_names "$tls_file"; fi
    done
  } | usable_names >"$TLS_WORK/names"
  keep_certificate mqtt 3653
  # Apple's devices refuse a certificate that lasts longer.
  if [ "$REMOTE_PAGE" = yes ] || exists "$ETC/page.pem"; then keep_certificate page 825; fi
  exists "$ETC/mqtt.pem" || TLS=no
  exists "$ETC/page.pem" || REMOTE_PAGE=no
  if is_certificate "$ETC/ca.pem" && ! lasts "$ETC/ca.pem" $((365 * DAY)); then
    note "The CA in $ETC/ca.pem has ended or ends within a year. To extend it, delete that file but not ca.key," \
      "run the setup again, and give every client the new ca.pem."
  fi
}

# Prints the owner's further names, which the machine cannot know, such as that of its router.
listed_names() {
  [ -e "$ETC/certificate-names" ] || return 0
  tr -s '[:space:]' '\n' <"$ETC/certificate-names" | grep . | while read -r tls_name; do
    say "DNS:$tls_name" | usable_names | grep . ||
      warn "$ETC/certificate-names: $tls_name is no host name or IPv4 address, so it is left out"
  done
}

# The CA's name comes from its key, so a ca.pem that is made again still fits what the key has signed.
make_ca() {
  if ! exists "$ETC/ca.key"; then
    # A site whose certificates all come from elsewhere needs no CA.
    if exists "$ETC/mqtt.pem" && { [ "$REMOTE_PAGE" = no ] || exists "$ETC/page.pem"; }; then return 0; fi
    make_key "$ETC/ca.key" root:root 600
  fi
  public_key "$ETC/ca.key" >"$TLS_WORK/public" || return 0
  printf '%s\n' 'basicConstraints = critical, CA:TRUE' 'keyUsage = critical, keyCertSign, cRLSign' \
    >"$TLS_WORK/extensions"
  # It begins with the build, so that it stays valid if a clock that runs ahead is corrected.
  sign_certificate ca "/CN=saguin CA $(sha256sum <"$TLS_WORK/public" | cut -c 1-8)" \
    $((BUILT_AT - DAY)) $(($(date +%s) + 7305 * DAY)) -selfsign
}

# keep_certificate NAME DAYS makes or renews NAME.pem if that is needed.
keep_certificate() {
  tls_file=$ETC/$1.pem
  if exists "$tls_file" && ! is_signed_by_ca "$tls_file"; then
    note "$tls_file is not signed by $ETC/ca.pem, so the setup leaves its renewal to you."
    return 0
  fi
  tls_need=$(renewal_reason "$tls_file" "$ETC/$1.key")
  [ -n "$tls_need" ] || return 0
  if ! is_key_of "$ETC/ca.key" "$ETC/ca.pem"; then
    note "$tls_file $tls_need, but the setup cannot sign: $ETC/ca.key is missing, encrypted or not the key of ca.pem." \
      "Put the key there, and run the setup again. For a new CA, first delete ca.*, mqtt.pem and page.pem in $ETC." \
      "Every client then needs the new ca.pem."
    return 0
  fi
  public_key "$ETC/$1.key" >/dev/null || make_key "$ETC/$1.key" "root:$SERVICE_USER" 640
  server_extensions "$1" >"$TLS_WORK/extensions"
  if exists "$tls_file"; then say "Renewing $tls_file, which $tls_need. Clients keep their ca.pem."; fi
  # It begins a day early, for clients whose clock is slow or has local time. The broker knows the
  # setup's certificates by their organisation (src/listeners/tls/files.ts).
  tls_begin=$(($(date +%s) - DAY))
  sign_certificate "$1" "/O=saguin-setup/CN=saguin $1" "$tls_begin" $((tls_begin + $2 * DAY - 1)) -cert "$ETC/ca.pem"
  RELOAD=yes
}

# renewal_reason CERTIFICATE KEY prints nothing if the certificate can stay.
renewal_reason() {
  if ! exists "$1"; then
    echo "is missing"
  elif ! is_key_of "$2" "$1"; then
    echo "lacks its key"
  elif ! lasts "$1" "$RENEW_WITHIN"; then
    echo "has ended or ends soon"
  elif openssl verify -trusted "$ETC/ca.pem" "$1" 2>&1 | grep -q '^error 9 at 0 '; then
    echo "is not valid yet"
  else
    certificate_names "$1" | usable_names >"$TLS_WORK/present"
    grep -vxF -f "$TLS_WORK/present" "$TLS_WORK/names" | sed -n '1s/^[A-Z]*:/lacks /p'
  fi
}

server_extensions() {
  printf '%s\n' 'basicConstraints = critical, CA:FALSE' 'keyUsage = critical, digitalSignature, keyEncipherment' \
    'extendedKeyUsage = serverAuth' 'authorityKeyIdentifier = keyid' 'subjectAltName = @names' '[names]'
  {
    cat "$TLS_WORK/names"
    # Mbed TLS before 3.5 looks for an address among the DNS names. These come last, and not in the
    # page's certificate, because a browser may stop reading at such a name.
    [ "$1" = page ] || sed -n 's/^IP:\([0-9.]*\)$/DNS:\1/p' "$TLS_WORK/names"
  } | awk '{ sub(/:/, "." NR " = "); print }'
}

# sign_certificate NAME SUBJECT BEGIN END OPTION... writes NAME.pem for NAME.key. It uses `openssl ca`,
# since no other command can set the beginning before OpenSSL 3.4.
sign_certificate() (
  name=$1 subject=$2 begin=$3 end=$4
  shift 4
  cd "$TLS_WORK" || exit
  : >index
  # With a file of its own, the system's openssl.cnf adds no extension.
  printf '%s\n' '[req]' 'distinguished_name = fields' '[fields]' 'organizationName = optional' 'commonName = supplied' \
    '[ca]' 'default_ca = ca' 'database = index' 'new_certs_dir = .' 'policy = fields' 'default_md = sha256' \
    'rand_serial = yes' 'x509_extensions = extensions' \
    '[extensions]' 'subjectKeyIdentifier = hash' | cat - extensions >openssl.cnf
  run_openssl req -config openssl.cnf -new -key "$ETC/$name.key" -subj "$subject" -out request
  run_openssl ca -config openssl.cnf -batch -notext -keyfile "$ETC/ca.key" -in request -out signed \
    -startdate "$(date -u -d "@$begin" +%Y%m%d%H%M%SZ)" -enddate "$(date -u -d "@$end" +%Y%m%d%H%M%SZ)" "$@"
  # openssl can miss a failed write.
  is_key_of "$ETC/$name.key" signed || die "openssl could not write a certificate in $TLS_WORK"
  write_file "$ETC/$name.pem" "root:$SERVICE_USER" 644 <signed
)

# make_key PATH OWNER:GROUP MODE makes an RSA key, which is the one kind that all devices know.
make_key() {
  run_openssl genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:2048 -out "$TLS_WORK/key"
  run_openssl pkey -in "$TLS_WORK/key" -noout
  write_file "$@" <"$TLS_WORK/key"
}

run_openssl() {
  tls_output=$(openssl "$@" 2>&1 </dev/null) || die "openssl $1 failed:" "$tls_output"
}

# Clients use the Common Name of a certificate that has no alternative names.
certificate_names() {
  openssl x509 -in "$1" -noout -ext subjectAltName 2>/dev/null | tr ',' '\n' |
    sed 's/^ *//; s/^IP Address:/IP:/' | grep -E '^(DNS|IP):' ||
    openssl x509 -in "$1" -noout -subject -nameopt sep_multiline | sed -n 's/^ *CN=/DNS:/p'
}

public_key() { openssl pkey -in "$1" -passin pass: -pubout 2>/dev/null; }

is_key_of() (
  public=$(public_key "$1") && [ "$public" = "$(openssl x509 -in "$2" -noout -pubkey 2>/dev/null)" ]
)

is_certificate() { openssl x509 -in "$1" -noout 2>/dev/null; }

# -trusted leaves out the system's authorities, which would vouch for a certificate of Let's Encrypt.
is_signed_by_ca() { openssl verify -no_check_time -trusted "$ETC/ca.pem" "$1" >/dev/null 2>&1; }

# lasts CERTIFICATE SECONDS
lasts() { openssl x509 -in "$1" -noout -checkend "$2" >/dev/null; }
