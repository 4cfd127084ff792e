# As in ai-dynamo/dynamo, which has Bitnami's image, and no volume.
services:
  etcd:
    environment: {ALLOW_NONE_AUTHENTICATION: "yes"}
