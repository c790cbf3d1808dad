# A job template that runs `parallax verify`. Every option is a PARALLAX_VERIFY_* variable:
#
#   include:
#     - local: deploy/gitlab/parallax.gitlab-ci.yml
#   verify:
#     extends: .parallax-verify-oidc
#     needs: [deploy]
#     variables:
#       PARALLAX_IMAGE: registry.example.com/parallax-ci:0.11.0
#       PARALLAX_API: https://mesh.example.com:8443
#       PARALLAX_VERIFY_URL: https://mcp.example.com/mcp
#       PARALLAX_VERIFY_MONITOR: docs
#       PARALLAX_VERIFY_MONITOR_URL: https://mcp.example.com/mcp
#
# GitLab needs a shell in the job's image, so use parallax-ci and not parallax-cli.

# Probes without a coordinator, or uses the key in the masked variable PARALLAX_API_KEY.
.parallax-verify:
  image: $PARALLAX_IMAGE
  script:
    - |
      if [ -n "${PARALLAX_VERIFY_MONITOR:-}" ]; then
        export PARALLAX_VERIFY_REVISION="${PARALLAX_VERIFY_REVISION:-$CI_COMMIT_SHA}"
        export PARALLAX_VERIFY_DEPLOY_URL="${PARALLAX_VERIFY_DEPLOY_URL:-$CI_PIPELINE_URL}"
        export PARALLAX_VERIFY_DEPLOY_ACTOR="${PARALLAX_VERIFY_DEPLOY_ACTOR:-${GITLAB_USER_LOGIN:-}}"
      fi
    - parallax verify --junit parallax-junit.xml --save parallax.json
  artifacts:
    when: always
    # The report lists the server's addresses and tools.
    access: developer
    paths: [parallax.json]
    reports:
      junit: parallax-junit.xml

# Exchanges the job's ID token for a short-lived key. PARALLAX_API must have no path or trailing slash.
.parallax-verify-oidc:
  extends: .parallax-verify
  id_tokens:
    PARALLAX_ID_TOKEN:
      aud: $PARALLAX_API
