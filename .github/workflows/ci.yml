name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7.0.1
        with:
          # The test of upgrades builds an earlier commit.
          fetch-depth: 0
      - uses: actions/setup-node@v7.0.0
        with:
          node-version: 26
      - uses: actions/setup-python@v7.0.0
        with:
          python-version-file: .python-version
      # The tests of full disks and of several hosts need root, and git refuses a checkout of another user.
      - run: sudo chown -R root .
      - run: sudo env "PATH=$PATH" CI=true .ci/run

  list-shards:
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    outputs:
      shards: ${{ steps.list.outputs.shards }}
    steps:
      - uses: actions/checkout@v7.0.1
      - id: list
        run: echo "shards=[$(grep -oE '^[0-9]+' test/shards.txt | sort -nu | paste -sd,)]" >>"$GITHUB_OUTPUT"

  shard:
    needs: list-shards
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        shard: ${{ fromJSON(needs.list-shards.outputs.shards) }}
    steps:
      - uses: actions/checkout@v7.0.1
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v7.0.0
        with:
          node-version: 26
      - uses: actions/setup-python@v7.0.0
        with:
          python-version-file: .python-version
      - run: sudo chown -R root .
      - run: sudo env "PATH=$PATH" CI=true .ci/run --shard ${{ matrix.shard }}

  macos:
    runs-on: macos-15
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7.0.1
      - uses: actions/setup-node@v7.0.0
        with:
          node-version: 26
      # As a newcomer runs it: a test whose tool is missing is skipped.
      - run: env -u CI npm test
