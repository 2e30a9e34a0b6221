# docs/deployment.md, "In a hub cluster", has the commands.

# As kmmr init got them. Of each there is a Secret with that name, made from its folder.
masters: [kmmr-1, kmmr-2, kmmr-3, kmmr-4]

# npm run image makes it.
image: localhost/kmmr:0.2.0

# As large as the quota needs it: docs/configuration.md, "Quota and memory".
memory: 4608Mi

storage:
  size: 16Gi
  # Of the cluster's default class where it is left out. Use disks that lie in the node: each write waits for them.
  class: null
