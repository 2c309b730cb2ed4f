name: release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  release:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write # the release and its files
      packages: write # the image and the chart
    env:
      TAG: ${{ github.ref_name }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0
          persist-credentials: false
      # No cache: what is published is built from the sources alone.
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version: '1.26' # go.mod names the first release of the series, which lacks its patches
          check-latest: true
          cache: false
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version: '3.13'
      - name: Check that the tag names the version in python/VERSION
        run: test "$TAG" = "$(python3 python/version.py)"
      - name: Build
        env:
          KEY: ${{ secrets.SIGNING_KEY }}
          SIGNING_PASSWORD: ${{ secrets.SIGNING_PASSWORD }}
        run: |
          if [ -n "$KEY" ]; then
            printf '%s\n' "$KEY" > "$RUNNER_TEMP/key.asc"
            export SIGNING_KEY="$RUNNER_TEMP/key.asc"
          fi
          make release
          rm -f "$RUNNER_TEMP/key.asc"
      - name: Build again elsewhere, and compare
        run: |
          git clone --quiet . "$RUNNER_TEMP/again"
          make -C "$RUNNER_TEMP/again" release
          diff dist/SHA256SUMS "$RUNNER_TEMP/again/dist/SHA256SUMS"
      - name: Find out whether this is the highest version
        run: |
          highest=$(git tag --list 'v*' --sort=-version:refname | grep -v -e - | head -n 1)
          if [ "$TAG" = "$highest" ]; then echo LATEST=true; else echo LATEST=false; fi >> "$GITHUB_ENV"
      - name: Publish the image and the chart
        env:
          GH_TOKEN: ${{ github.token }}
          IMAGE: ghcr.io/${{ github.repository }}
        run: |
          skopeo login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
          archive="oci-archive:dist/statefun-kafka_${TAG#v}_image.tar"
          skopeo copy --all "$archive" "docker://${IMAGE,,}:${TAG#v}"
          if [ "$LATEST" = true ]; then
            skopeo copy --all "$archive" "docker://${IMAGE,,}:latest"
          fi
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
          helm push "dist/statefun-kafka-${TAG#v}.tgz" "oci://ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/charts"
      - name: Publish the files
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          cp dist/NOTES.md "$RUNNER_TEMP/notes.md"
          options=("--latest=$LATEST")
          case "$TAG" in *-*) options+=(--prerelease) ;; esac
          sed -i "s|](docs/|]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$TAG/docs/|g" "$RUNNER_TEMP/notes.md"
          gh release create "$TAG" --verify-tag --title "$TAG" --notes-file "$RUNNER_TEMP/notes.md" "${options[@]}" dist/*

  # Apart from all else, because only this job may act as the publisher that PyPI trusts.
  pypi:
    needs: release
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: pypi
    permissions:
      contents: read
      id-token: write # the proof of who publishes
    steps:
      - name: Get the wheels of the release
        env:
          GH_TOKEN: ${{ github.token }}
          TAG: ${{ github.ref_name }}
        run: gh release download "$TAG" --repo "$GITHUB_REPOSITORY" --pattern '*.whl' --dir dist
      - uses: pypa/gh-action-pypi-publish@dc37677b2e1c63e2034f94d8a5b11f265b73ba33 # v1.14.2
        with:
          skip-existing: true # a second try goes on where the first one failed
