# Shifts traffic to a new version of the Deployment `docs` while a gate watches it. Flagger creates the
# Services docs, docs-primary and docs-canary.
#
# Flagger cannot send headers, so the API key is in `metadata`, where everyone who can read the Canary
# sees it. Flux can fill in ${PARALLAX_KEY} from a Secret with postBuild.substituteFrom.
apiVersion: flagger.app/v1beta1
kind: Canary
metadata: {name: docs}
spec:
  # For blue/green without a router, use the provider `kubernetes`, and replace stepWeight and maxWeight
  # with `iterations: 10`.
  provider: gatewayapi:v1
  targetRef: {apiVersion: apps/v1, kind: Deployment, name: docs}
  service:
    port: 8080
    hosts: [mcp.example.com]
    gatewayRefs: [{name: public, namespace: gateway}]
  analysis:
    interval: 30s
    threshold: 5
    stepWeight: 10
    maxWeight: 30
    # Do not add a hook of the type `rollout`, which counts each pending answer as a failed check.
    webhooks:
      - name: parallax-start
        type: pre-rollout
        url: https://mesh.example.com/api/v1/hooks/flagger/start
        retries: 3
        metadata: {monitor: docs-canary, token: "${PARALLAX_KEY}"}
      - name: parallax-promote
        type: confirm-promotion
        url: https://mesh.example.com/api/v1/hooks/flagger/promote
        metadata: {monitor: docs-canary, token: "${PARALLAX_KEY}"}
      - name: parallax-rollback
        type: rollback
        url: https://mesh.example.com/api/v1/hooks/flagger/rollback
        metadata: {monitor: docs-canary, token: "${PARALLAX_KEY}"}
      - name: parallax-finish
        type: post-rollout
        url: https://mesh.example.com/api/v1/hooks/flagger/finish
        # Flagger calls this hook only once.
        retries: 5
        metadata: {monitor: docs-canary, token: "${PARALLAX_KEY}"}
      # No other hook is called for a revision that is replaced before its Pods are ready.
      - name: parallax-event
        type: event
        url: https://mesh.example.com/api/v1/hooks/flagger/event
        metadata: {monitor: docs-canary, token: "${PARALLAX_KEY}"}
