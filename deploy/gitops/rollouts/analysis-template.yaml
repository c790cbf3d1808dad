# Asks a Parallax gate whether to promote. Needs Argo Rollouts 1.8 or later. The first measurement
# starts the gate, and the others poll it.
apiVersion: argoproj.io/v1alpha1
kind: AnalysisTemplate
metadata: {name: parallax}
spec:
  args:
    - name: monitor
    # The Pod template's hash and a name for the step identify the gate.
    - name: hash
    - name: step
    # The Secret's value must not end with a newline, because the controller copies it into a header.
    - name: key
      valueFrom: {secretKeyRef: {name: parallax, key: key}}
  metrics:
    - name: parallax
      # count times interval must exceed the gate's warm-up plus its timeout. After that, a pending or
      # inconclusive gate pauses the rollout.
      interval: 10s
      count: 70
      inconclusiveLimit: 70
      consecutiveSuccessLimit: 1
      # Tolerates five minutes without the coordinator.
      consecutiveErrorLimit: 30
      successCondition: result == "promote"
      failureCondition: result == "rollback"
      provider:
        web:
          method: POST
          url: https://mesh.example.com/api/v1/gates
          headers: [{key: Authorization, value: "Bearer {{args.key}}"}]
          jsonBody: {monitor: "{{args.monitor}}", version: "{{args.hash}}", key: "{{args.hash}}-{{args.step}}"}
          jsonPath: "{$.decision}"
