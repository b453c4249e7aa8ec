# Publishes a tag to PyPI and GitHub's container registry, and stages it on npm, where the owner then approves it.
# CONTRIBUTING.md says how to set it up.
name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  credentials:
    runs-on: ubuntu-24.04
    steps:
      - name: Name each secret that is missing
        env:
          HAS_NPM_TOKEN: ${{ secrets.NPM_TOKEN != '' }}
          HAS_PYPI_TOKEN: ${{ secrets.PYPI_TOKEN != '' }}
        run: |
          status=0
          missing() {
            echo "::error::Nothing is published, because the secret $1 is missing. Add $2 under" \
              "Settings > Secrets and variables > Actions, and run the failed jobs again."
            status=1
          }
          $HAS_NPM_TOKEN || missing NPM_TOKEN 'an npm token that may stage compasso-client and compasso-cluster'
          $HAS_PYPI_TOKEN || missing PYPI_TOKEN 'a PyPI token that may publish compasso'
          exit $status

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7.0.1
      - uses: actions/setup-node@v7.0.0
        with:
          node-version: 26
      - uses: actions/setup-python@v7.0.0
        with:
          python-version-file: .python-version
      - run: npm run release -- --tag "$GITHUB_REF_NAME"
      # The files are stored before the test installs anything beside them.
      - uses: actions/upload-artifact@v7.0.2
        with:
          name: release
          path: dist/release
          if-no-files-found: error
          overwrite: true
      - name: Run a job with each file
        run: RELEASE_DIR=$PWD/dist/release npm run test:docker -- artifacts

  tests:
    needs: build
    uses: ./.github/workflows/ci.yml

  # This job has the secrets, so it runs no code of the checkout. If it fails, run it again: it skips what is done.
  publish:
    needs: [credentials, build, tests]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      packages: write
    steps:
      - uses: actions/download-artifact@v8.0.2
        with:
          name: release
      - uses: actions/setup-node@v7.0.0
        with:
          node-version: 26
          registry-url: https://registry.npmjs.org
      - uses: actions/setup-python@v7.0.0
        with:
          python-version: '3.15'
      - run: pip install twine==7.0.0
      - name: Check the files and the logins
        env:
          NODE_AUTH_TOKEN: ${{ secrets.NPM_TOKEN }}
          GITHUB_TOKEN: ${{ github.token }}
        run: |
          twine check --strict ./*.whl
          docker load --input compasso-image-*.tar
          npm whoami || { echo '::error::Nothing is published, because npm refuses NPM_TOKEN.'; exit 1; }
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GITHUB_TOKEN"
      # npm lets no token publish, only stage. That can be taken back, so it goes first.
      - name: Stage the npm packages
        env:
          NODE_AUTH_TOKEN: ${{ secrets.NPM_TOKEN }}
        run: |
          version=${GITHUB_REF_NAME#v}
          for name in compasso-client compasso-cluster; do
            file=./$name-$version.tgz
            known=$(npm view "$name@$version" dist.shasum 2>/dev/null; npm stage list "$name" --json) || true
            [[ $known == *"$(sha1sum "$file" | cut -d ' ' -f 1)"* ]] || npm stage publish "$file" --access public
          done
          echo '::notice::The npm packages are public once you approve them: npm stage list, then npm stage approve ID.'
      # Only an upload shows whether PyPI accepts its token, so the wheel goes before the image.
      - name: Publish the wheel
        env:
          TWINE_USERNAME: __token__
          TWINE_PASSWORD: ${{ secrets.PYPI_TOKEN }}
        run: twine upload --non-interactive --skip-existing ./*.whl
      - name: Publish the image
        run: |
          version=${GITHUB_REF_NAME#v}
          for tag in "$version" latest; do
            docker tag "compasso:$version" "ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/compasso:$tag"
            docker push "ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/compasso:$tag"
          done
