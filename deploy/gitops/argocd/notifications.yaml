# Records each sync and its health as a deploy. Merge `data` into the existing ConfigMap, and add an
# API key with the scope `deploy` to argocd-notifications-secret as `parallax-key`, without a newline.
apiVersion: v1
kind: ConfigMap
metadata: {name: argocd-notifications-cm, namespace: argocd}
data:
  service.webhook.parallax: |
    url: https://mesh.example.com
    headers: [{name: Authorization, value: Bearer $parallax-key}]
  template.parallax: |
    webhook:
      parallax:
        method: POST
        path: /api/v1/hooks/argocd?monitor={{index .app.metadata.annotations "parallax/monitor"}}
        body: |
          {"app": {{toJson .app.metadata.name}},
           "revision": {{toJson .app.status.operationState.syncResult.revision}},
           "revisions": {{toJson .app.status.operationState.syncResult.revisions}},
           "phase": {{toJson .app.status.operationState.phase}},
           "started_at": {{toJson .app.status.operationState.startedAt}},
           "automated": {{toJson .app.status.operationState.operation.initiatedBy.automated}},
           "resources": {{toJson .app.status.operationState.operation.sync.resources}},
           "sync": {{toJson .app.status.sync.status}},
           "health": {{toJson .app.status.health.status}}}
  # Argo CD notifies when a condition becomes true, so each state has its own.
  trigger.on-parallax: |
    - when: app.status.operationState?.syncResult != nil && app.status.health.status == 'Healthy'
      send: [parallax]
    - when: app.status.operationState?.syncResult != nil && app.status.health.status == 'Progressing'
      send: [parallax]
    - when: app.status.operationState?.syncResult != nil && app.status.health.status == 'Degraded'
      send: [parallax]
    - when: app.status.operationState?.syncResult != nil && app.status.health.status == 'Suspended'
      send: [parallax]
    - when: app.status.operationState?.syncResult != nil && app.status.health.status == 'Missing'
      send: [parallax]
    - when: app.status.operationState?.syncResult != nil && app.status.health.status == 'Unknown'
      send: [parallax]
    - when: app.status.operationState?.syncResult != nil && app.status.sync.status == 'Synced'
      send: [parallax]
    - when: app.status.operationState?.syncResult != nil && app.status.sync.status == 'OutOfSync'
      send: [parallax]
    - when: app.status.operationState?.syncResult != nil && app.status.sync.status == 'Unknown'
      send: [parallax]
    - when: app.status.operationState?.syncResult != nil && app.status.operationState.phase == 'Running'
      oncePer: app.status.operationState.startedAt
      send: [parallax]
    # A failed request is sent again only for a condition without oncePer.
    - when: app.status.operationState?.syncResult != nil && app.status.operationState.phase in ['Succeeded', 'Failed', 'Error']
      send: [parallax]
    # Reports a sync that was too short to be seen running.
    - when: app.status.operationState?.syncResult != nil && app.status.operationState.phase in ['Succeeded', 'Failed', 'Error']
      oncePer: app.status.operationState.startedAt
      send: [parallax]
