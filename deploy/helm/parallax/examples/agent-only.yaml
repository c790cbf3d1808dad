# One agent that joins a coordinator elsewhere. Create its Secret first:
#   parallax key create --name us-east --scope agents > key
#   kubectl -n parallax create secret generic parallax-enrolment --from-file key
coordinator:
  enabled: false
agent:
  replicas: 1
  region: us-east
  provider: aws
  enrolment:
    api: https://mesh.example.com
    keySecret: {name: parallax-enrolment}
