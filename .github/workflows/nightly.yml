name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    container:
      # .ci/nightly installs Debian packages. Ubuntu provides Chromium only as a snap.
      image: node:20-bookworm
      # Some tests need root to create network namespaces and to mount loop devices.
      # --init reaps the orphans of killed processes, and the sysctl enables IPv6 on loopback.
      options: --privileged --init --volume /dev:/dev --sysctl net.ipv6.conf.all.disable_ipv6=0
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # The workspace belongs to the runner's user, and git refuses to read it as root otherwise.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/nightly
