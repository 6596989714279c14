name: ci
on: [push, pull_request]
jobs:
  check:
    strategy:
      fail-fast: false
      matrix:
        # The steps of scripts/check/test, and the other compilers.
        step: [unit, sim, process, deploy, tidy, lint, model, mutants, asan, tsan, compilers]
    name: ${{ matrix.step }}
    runs-on: ubuntu-latest
    container: debian:12
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # test_a_rolling_upgrade_fails_no_call builds an earlier version
      - run: bash .ci/run ${{ matrix.step }}
