# For GoReleaser 2.11.2. .github/RELEASING.md has the steps.
version: 2
project_name: redlock
env:
  - IMAGE={{ envOrDefault "REDLOCK_IMAGE" "redlock" }} # with the registry to push to
snapshot: {version_template: "0.0.0-snapshot-{{ .ShortCommit }}"} # the latest tag may be that of an adapter
git: {prerelease_suffix: "-"} # or a release on the commit of its candidate would take the candidate's name
before:
  hooks:
    - scripts/manpages dist-extra
builds:
  - id: redlock
    main: ./cmd/redlock
    binary: redlock
    env: [CGO_ENABLED=0, GOFLAGS=-buildvcs=true] # with the version for --version
    flags: [-trimpath]
    ldflags: [-s -w]
    goos: [linux, darwin, windows]
    goarch: [amd64, arm64]
    mod_timestamp: "{{ .CommitTimestamp }}"
  - &bench
    id: redlock-bench
    main: ./bench
    binary: redlock-bench
    env: [CGO_ENABLED=0, GOFLAGS=-buildvcs=true] # with the version for --version
    flags: [-trimpath]
    ldflags: [-s -w]
    goos: [linux, darwin, windows]
    goarch: [amd64, arm64]
    mod_timestamp: "{{ .CommitTimestamp }}"
  - <<: *bench
    id: bench
    binary: bench # as go install names it
archives:
  - formats: [tar.gz]
    format_overrides: [{goos: windows, formats: [zip]}]
    files: [LICENSE, README.md, CHANGELOG.md, {src: "dist-extra/*", dst: extra}, scripts/Install-RedlockNodes.ps1, scripts/sentinel-failover]
nfpms:
  - formats: [deb, rpm]
    ids: [redlock, redlock-bench] # "bench" is too general a name for /usr/bin
    package_name: redlock
    maintainer: redlock-go <redlock-go@users.noreply.github.com>
    description: Locks on a quorum of Redis nodes, for the command line
    homepage: https://github.com/redlock-go/redlock
    license: MIT
    section: utils
    contents:
      - {src: dist-extra/redlock.bash, dst: /usr/share/bash-completion/completions/redlock}
      - {src: dist-extra/redlock.zsh, dst: /usr/share/zsh/vendor-completions/_redlock}
      - {src: dist-extra/redlock.fish, dst: /usr/share/fish/vendor_completions.d/redlock.fish}
      - {src: "dist-extra/*.1.gz", dst: /usr/share/man/man1/}
      - {src: LICENSE, dst: /usr/share/doc/redlock/copyright}
dockers:
  - image_templates: ["{{ .Env.IMAGE }}:v{{ .Version }}-amd64"]
    goarch: amd64
    ids: [redlock]
    dockerfile: Dockerfile.release
    use: buildx
    build_flag_templates: [--platform=linux/amd64, --provenance=false]
  - image_templates: ["{{ .Env.IMAGE }}:v{{ .Version }}-arm64"]
    goarch: arm64
    ids: [redlock]
    dockerfile: Dockerfile.release
    use: buildx
    build_flag_templates: [--platform=linux/arm64, --provenance=false]
docker_manifests:
  - name_template: "{{ .Env.IMAGE }}:v{{ .Version }}"
    image_templates: &images
      - "{{ .Env.IMAGE }}:v{{ .Version }}-amd64"
      - "{{ .Env.IMAGE }}:v{{ .Version }}-arm64"
  - name_template: "{{ .Env.IMAGE }}:latest"
    image_templates: *images
    skip_push: auto
scoops:
  - repository: {owner: redlock-go, name: scoop-bucket}
    homepage: https://github.com/redlock-go/redlock
    description: Locks on a quorum of Redis nodes, for the command line
    license: MIT
    skip_upload: auto
winget:
  - name: redlock
    publisher: redlock-go
    short_description: Locks on a quorum of Redis nodes, for the command line
    homepage: https://github.com/redlock-go/redlock
    license: MIT
    repository: {owner: redlock-go, name: winget-pkgs, branch: "redlock-{{ .Version }}"}
    skip_upload: auto
checksum: {name_template: checksums.txt}
changelog: {disable: true} # CHANGELOG.md
release:
  github: {owner: redlock-go, name: redlock}
  draft: false # the Scoop and winget manifests link to its files
  prerelease: auto
