name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4.2.2
        with:
          # The test of upgrades builds an earlier commit.
          fetch-depth: 0
      - uses: actions/setup-node@v4.4.0
        with:
          node-version: 20
      # The tests of full disks and of several hosts need root, and git refuses a checkout of another user.
      - run: sudo chown -R root .
      - run: sudo env "PATH=$PATH" CI=true .ci/run
