name: Soak

on:
  schedule:
    - cron: '17 3 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  soak:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v7.0.1
      - uses: actions/setup-node@v7.0.0
        with:
          node-version: 26
      # Chaos needs root for its disks.
      - run: sudo chown -R root .
      - run: sudo env "PATH=$PATH" CI=true .ci/tools
      - run: sudo env "PATH=$PATH" CI=true npm run soak -- --minutes 240
