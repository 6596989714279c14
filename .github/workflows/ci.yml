name: ci
on: [push, pull_request]
permissions:
  contents: read
jobs:
  check:
    strategy:
      fail-fast: false
      matrix:
        # The steps of scripts/check/test, and the other compilers.
        step: [unit, sim, process, deploy, tidy, lint, model, mutants, asan, tsan, compilers]
    name: ${{ matrix.step }}
    runs-on: ubuntu-latest
    container:
      image: debian:12 # its clang-format decides the formatting
      # --init reaps the orphans of killed replicas. Without --privileged, Docker refuses io_uring, mounts, network
      # namespaces, and the fixed address layout that ThreadSanitizer needs.
      options: --init --privileged
    env:
      LANG: C.UTF-8
    timeout-minutes: 90
    steps:
      # Without git, the checkout would be an archive without history.
      - name: Install what the image lacks
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends ca-certificates git
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the linters and the test of a rolling upgrade need the commit of release 0.5.0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-version: 2.9.0-0
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
          post-cleanup: none
      - run: .ci/toolchain
      - run: .ci/run ${{ matrix.step }}
