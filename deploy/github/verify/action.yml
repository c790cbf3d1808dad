name: Verify an MCP server
description: Probe an MCP server until it is healthy, register its monitor, mark the deploy and optionally gate it.
branding:
  icon: activity
  color: blue

inputs:
  url:
    description: URL of the MCP endpoint.
    required: true
  wait:
    description: How long to wait until the server is healthy.
    default: 2m
  consecutive:
    description: Number of healthy probes in a row that count as a pass. The default is 7.
  calls:
    description: Tools to call, one per line, as NAME or NAME={"json":"arguments"}.
  headers:
    description: "Headers of the probe, one per line, as NAME: VALUE."
  expect-version:
    description: Wait until the server reports this version.
  regions:
    description: Probe from the agents in these regions instead of from the runner. Commas separate the names.
  monitor:
    description: Name of the monitor to register after a pass. Without it, the action only probes and needs no coordinator.
  monitor-url:
    description: URL that the monitor is to watch. Without it, a new monitor watches `url`, and an existing one keeps its own.
  labels:
    description: Labels to set on the monitor, one per line, as NAME=VALUE.
  version:
    description: The version for the deploy marker. The default is the commit.
  gate:
    description: Whether to run a deploy gate and wait for its decision.
    default: "false"
  args:
    description: Other arguments of `parallax verify`, one per line and without quotes, such as --gate-for=10m.
  api:
    description: URL of the coordinator's API. The default is PARALLAX_API.
  api-key:
    description: "An API key. Without one, the action uses the job's OIDC token, which needs the permission `id-token: write`."
  release-url:
    description: Base URL of a Parallax release to download. Without it, the action uses the `parallax` on the PATH, or else downloads its own release.
  sha256:
    description: The expected checksum of the release's parallax-cli archive. The default is the one in its SHA256SUMS.

outputs:
  verdict:
    description: The result as one line. It contains text from the server, so pass it to scripts through `env`.
    value: ${{ steps.verify.outputs.verdict }}
  outcome:
    description: The probe's result, which is healthy, degraded, unhealthy, inconclusive or interrupted.
    value: ${{ steps.verify.outputs.outcome }}
  reason:
    description: The reason for which the probe failed, such as tcp_refused.
    value: ${{ steps.verify.outputs.reason }}
  exit-code:
    description: The exit status of `parallax verify`.
    value: ${{ steps.verify.outputs.exit-code }}
  failed-step:
    description: The step that failed, which is probe, register, mark or gate. Empty after a pass.
    value: ${{ steps.verify.outputs.failed-step }}
  changed:
    description: Whether the monitor or the deploy marker was written.
    value: ${{ steps.verify.outputs.changed }}
  deploy-id:
    description: ID of the deploy marker.
    value: ${{ steps.verify.outputs.deploy-id }}
  gate-id:
    description: ID of the gate.
    value: ${{ steps.verify.outputs.gate-id }}
  decision:
    description: The gate's decision, which is promote, rollback or inconclusive.
    value: ${{ steps.verify.outputs.decision }}
  last-promoted-version:
    description: The version to roll back to.
    value: ${{ steps.verify.outputs.last-promoted-version }}
  report:
    description: Path of the full result as JSON.
    value: ${{ steps.verify.outputs.report }}

runs:
  using: composite
  steps:
    - id: verify
      shell: bash
      run: exec bash "$GITHUB_ACTION_PATH/run.sh"
      env:
        ACTION_REPOSITORY: ${{ github.action_repository }}
        INPUT_ARGS: ${{ inputs.args }}
        INPUT_API_KEY: ${{ inputs.api-key }}
        INPUT_RELEASE_URL: ${{ inputs.release-url }}
        INPUT_SHA256: ${{ inputs.sha256 }}
        PARALLAX_VERIFY_URL: ${{ inputs.url }}
        PARALLAX_VERIFY_WAIT: ${{ inputs.wait }}
        PARALLAX_VERIFY_CONSECUTIVE: ${{ inputs.consecutive }}
        PARALLAX_VERIFY_CALL: ${{ inputs.calls }}
        PARALLAX_VERIFY_HEADER: ${{ inputs.headers }}
        PARALLAX_VERIFY_EXPECT_SERVER_VERSION: ${{ inputs.expect-version }}
        PARALLAX_VERIFY_REGIONS: ${{ inputs.regions }}
        PARALLAX_VERIFY_MONITOR: ${{ inputs.monitor }}
        PARALLAX_VERIFY_MONITOR_URL: ${{ inputs.monitor-url }}
        PARALLAX_VERIFY_MONITOR_LABEL: ${{ inputs.labels }}
        PARALLAX_VERIFY_VERSION: ${{ inputs.version }}
        PARALLAX_VERIFY_GATE: ${{ inputs.gate }}
        PARALLAX_VERIFY_API: ${{ inputs.api }}
