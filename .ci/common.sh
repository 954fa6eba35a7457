# shellcheck shell=bash
# The installation and the summary that .ci/run and .ci/nightly share.

# With CI=true a test fails, instead of being skipped, if a program that it needs is missing.
export CI=true

as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi; }

# erl, elixir         interoperability with real BEAM nodes, also over TLS with certificates from openssl
# redis-server, etcd  Redis mode, and the peers in the benchmarks
# postgresql, pgbouncer  Postgres mode, and the SQL recipe for fencing tokens
# chromium            the dashboard in a real browser
# ip, mkfs.ext4       network namespaces as hosts, and file system images for power loss
# spin, cc            model checking
has_ssl() { erl -noshell -eval 'halt(case application:ensure_all_started(ssl) of {ok, _} -> 0; _ -> 1 end).' >/dev/null 2>&1; }
has_programs() {
  for program in elixir openssl redis-server etcd curl ip spin cc chromium mkfs.ext4; do
    command -v "$program" >/dev/null || return 1
  done
  has_ssl
}
packages=()
has_programs || packages+=(
  erlang-base erlang-ssl erlang-public-key erlang-crypto erlang-asn1 elixir openssl
  redis-server etcd-server curl iproute2 spin gcc libc6-dev chromium e2fsprogs
)
ls /usr/lib/postgresql/*/bin/initdb /usr/sbin/pgbouncer >/dev/null 2>&1 || packages+=(postgresql pgbouncer)
install_packages() {
  [ ${#packages[@]} = 0 ] && return
  as_root apt-get update -qq
  as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "${packages[@]}"
}

# The two installations mostly wait for the network and the disk, so they run at the same time.
install_and_build() {
  (npm ci --no-audit --no-fund --loglevel=error && npm run --silent build) &
  local build=$! status=0
  install_packages || status=1
  wait "$build" || status=1
  echo "The installation and the build took $SECONDS s."
  return $status
}

failed=()
log=$(mktemp)
run() { echo "+ $*"; "$@" > >(tee -a "$log") || failed+=("$*"); }

finish() {
  echo "CI took $SECONDS s."
  [ ${#failed[@]} = 0 ] && exit 0
  # The failures are repeated, because only the end of a long log may be kept.
  grep -A 20 '^test at ' "$log" | cut -c 1-200 | tail -n 66 >&2
  printf 'FAILED: %s\n' "${failed[@]}" >&2
  exit 1
}
