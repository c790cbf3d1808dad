# The dashboards as ConfigMaps for Grafana's sidecar. kustomize/components/monitoring includes this.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
generatorOptions:
  disableNameSuffixHash: true
  labels: {grafana_dashboard: "1"}
configMapGenerator:
  - {name: parallax-dashboard-agents, files: [parallax-agents.json=dashboards/agents.json]}
  - {name: parallax-dashboard-coordinator, files: [parallax-coordinator.json=dashboards/coordinator.json]}
  - {name: parallax-dashboard-fleet, files: [parallax-fleet.json=dashboards/fleet.json]}
  - {name: parallax-dashboard-monitor, files: [parallax-monitor.json=dashboards/monitor.json]}
  - {name: parallax-dashboard-regions, files: [parallax-regions.json=dashboards/regions.json]}
